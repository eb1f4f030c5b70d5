"""A mutating webhook that makes its own certificate, and registers it with its service account, as operators do."""

import base64
import json
import ssl
import subprocess
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
CONFIGURATION = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/stamp"
LETTER = "/api/v1/namespaces/default/configmaps/letter"
CERTIFICATE = Path("/tmp/certificate.pem")
KEY = Path("/tmp/key.pem")


def status_of(method: str, path: str, body: object = None) -> int:
    headers = {
        "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
        "Content-Type": "application/json-patch+json",
    }
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"https://kubernetes.default.svc{path}", data, headers, method=method)

    try:
        tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
        return int(urllib.request.urlopen(request, context=tls).status)
    except urllib.error.HTTPError as error:
        return error.code


class Handler(BaseHTTPRequestHandler):
    def answer(self, body: object) -> None:
        content = json.dumps(body).encode()

        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def do_GET(self) -> None:
        self.answer("ready")

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        patch = json.dumps([{"op": "add", "path": "/data", "value": {"stamp": "seen"}}])

        response = {"uid": review.pop("request")["uid"], "allowed": True, "patchType": "JSONPatch"}
        self.answer({**review, "response": {**response, "patch": base64.b64encode(patch.encode()).decode()}})


def main() -> None:
    subject = "-subj /CN=stamp -addext subjectAltName=DNS:stamp.default.svc -config /dev/null"
    key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {KEY}"
    subprocess.run(f"openssl req -x509 {subject} {key} -out {CERTIFICATE}".split(), check=True)

    bundle = base64.b64encode(CERTIFICATE.read_bytes()).decode()
    patch = [{"op": "add", "path": "/webhooks/0/clientConfig/caBundle", "value": bundle}]
    assert status_of("PATCH", CONFIGURATION, patch) == 200
    print("secrets:", status_of("GET", "/api/v1/secrets"))
    print("letter:", status_of("GET", f"{LETTER}?resourceVersion=0"), "in the cache,", status_of("GET", LETTER), "now")

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(CERTIFICATE, KEY)
    server = ThreadingHTTPServer(("", 8443), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


main()

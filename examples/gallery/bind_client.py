"""BIND, through dnspython. Each number is a name, added over UDP and listed by a zone transfer."""

import socket

import dns.query  # type: ignore[import-not-found]
import dns.rcode  # type: ignore[import-not-found]
import dns.update  # type: ignore[import-not-found]
import dns.zone  # type: ignore[import-not-found]
import workload

PORT = 5300


class Bind(workload.Store):
    def add(self, value: int) -> None:
        update = dns.update.UpdateMessage("example")
        update.add(str(value), 60, "TXT", "present")
        answer = dns.query.udp(update, socket.gethostbyname("db"), port=PORT, timeout=2)
        if answer.rcode() != dns.rcode.NOERROR:
            raise RuntimeError(dns.rcode.to_text(answer.rcode()))

    def values(self) -> list[int]:
        transfer = dns.query.xfr(socket.gethostbyname("db"), "example", port=PORT, timeout=2)
        zone = dns.zone.from_xfr(transfer)
        return [int(str(name)) for name, _ in zone.iterate_rdatasets("TXT")]


workload.main(Bind())

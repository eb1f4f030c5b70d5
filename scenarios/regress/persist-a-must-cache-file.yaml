# yaml-language-server: $schema=../schema.json
name: persist-a-must-cache-file
about: >-
  `fs persist` writes a MUST_CACHE file to the bucket.

nodes: [n1, n2, n3]
kubernetes: {files: [../manifests/regress/app.yaml]}
manifests: [../manifests/regress/persist-a-must-cache-file.yaml]
under_stores:
  - url: s3://bucket/set/
    endpoint: s3.example.org
    credentials: {keys: {id: example-id, secret: example-key}}
    files: [{path: a.bin, size: 1Mi}, {path: b.bin, size: 1Mi}]
workload: {clients: 0}
steps:
  - run: kubectl create -f app.yaml
  - wait: 40s
  - run: kubectl exec app -- cp /data/set/a.bin /data/set/new.bin
  - run: kubectl exec set-master-0 -- alluxio fs persist /set/new.bin
  - wait: 20s
  - run: kubectl exec set-master-0 -- alluxio fs ls /set/new.bin
  - expect: {output: {contains: ["PERSISTED"], lacks: ["NOT_PERSISTED"]}}

# yaml-language-server: $schema=schema.json
name: jindo-master-returns-to-an-old-journal
about: >-
  Without a claim, a JindoFS master keeps its metadata on its node. It moves and starts empty; then it moves back and finds the old
  journal. What was acknowledged in between is lost.
nodes: [n1, n2]
kubernetes: {by_hand: true}
manifests: [manifests/jindo/without-a-claim.yaml]
under_stores:
  - url: oss://example/data/
    endpoint: oss.example.org
    credentials: {keys: {id: example-id, secret: example-key}}
    files: [{path: a.bin, size: 4Ki}]
steps:
  - run: kubectl cordon n2 && kubectl create -f without-a-claim.yaml
  - wait: 60s
  - run: kubectl uncordon n2
  - wait: 60s
  - run: kubectl cordon n1
  - delete_pod: master/0
  - wait: 120s
  - run: kubectl uncordon n1 && kubectl cordon n2
  - delete_pod: master/0
  - wait: 60s
  - run: kubectl uncordon n2
verdict: data_loss

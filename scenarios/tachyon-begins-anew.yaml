# yaml-language-server: $schema=schema.json
name: tachyon-begins-anew
about: >-
  `tachyon format` is refused while a master runs. Once all are stopped it empties the namespace, and the under-store's files are
  loaded again. A master with another host's address reports the mistake.

nodes: [cluster01, cluster02, cluster03]
tachyon: {env: manifests/tachyon/tachyon-env.sh}
under_stores:
  - url: hdfs://cluster04:9000/data/
    files: [{path: words.txt, size: 120000}]

steps:
  - wait: 10s
  - run: tachyon tfs mkdir /before
  - run: tachyon format
  - expect: {output: {contains: [stop all masters first]}}
  - kill: masters
  - run: tachyon format
  - run: {command: TACHYON_MASTER_ADDRESS=cluster05 && tachyon-start.sh master, on: master/0}
  - expect: {output: {contains: [Could not create ServerSocket]}}
  - run: {command: TACHYON_MASTER_ADDRESS=tachyon-master-0 && tachyon-start.sh master, on: master/0}
  - run: {command: TACHYON_MASTER_ADDRESS=tachyon-master-1 && tachyon-start.sh master, on: master/1}
  - expect: {leader: present, within: 30s}
  - run: tachyon tfs lsr /
  - run: tachyon loadufs /underfs hdfs://cluster04:9000/data/
  - run: tachyon tfs lsr /
  # Where the clients work. One of them may have made it already.
  - run: tachyon tfs mkdir /work || true
  - wait: 30s

# yaml-language-server: $schema=schema.json
name: goosefs-fs-shell
about: >-
  Everyday `goosefs fs` commands run beside the clients: list, load, free, create and move. Their changes are checked like those
  of clients, and survive a leader crash.

nodes: [192.168.1.145, 192.168.1.146, 192.168.1.147]
manifests:
  - manifests/goosefs/dataset.yaml
  - manifests/goosefs/runtime.yaml
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: hbase-2.4.14.pom, size: 108632}

parameters:
  master: {block_size: 1Mi}
# They leave the dataset's files to whoever types.
workload: {mix: {read: 0}}

steps:
  - wait: 10s
  - run: {command: goosefs fs ls /hbase, name: ls}
  - expect: {output: {contains: ["1290000       PERSISTED", "0% /hbase/CHANGES.md", "0% /hbase/hbase-2.4.14.pom"]}}
  - run: {command: goosefs fs count /hbase, name: count}
  - expect: {output: {contains: ["2                        0                        1398632"]}}
  - run: {command: goosefs fs load /hbase, name: load}
  - expect: {output: {contains: ["/hbase/CHANGES.md loaded", "/hbase loaded"]}}
  - run: {command: goosefs fs du -s /hbase, name: du}
  - expect: {output: {contains: ["1398632       1398632 (100%)   /hbase"]}}
  - run: {command: goosefs fs free /hbase/CHANGES.md, name: free}
  - expect: {output: {contains: ["/hbase/CHANGES.md was successfully freed from GooseFS space."]}}
  - run: {command: goosefs fs stat /hbase/CHANGES.md, name: stat}
  - expect: {output: {contains: ["/hbase/CHANGES.md is a file path.", "inGooseFSPercentage=0", "locations=[]"]}}
  - run: {command: goosefs fs mkdir /typed/here, name: mkdir}
  - expect: {output: {contains: ["Successfully created directory /typed/here"]}}
  - run: {command: goosefs fs touch /typed/here/empty, name: touch}
  - expect: {output: {contains: ["/typed/here/empty has been created"]}}
  - run: {command: goosefs fs mv /typed/here /typed/there, name: mv}
  - expect: {output: {contains: ["Renamed /typed/here to /typed/there"]}}
  - run: {command: goosefs fs rm /typed, name: rm}
  - expect: {output: {contains: ["/typed is a directory, to remove it, please use"]}}
  - run: {command: goosefs fs touch /hbase/new, name: read-only}
  - expect: {output: {contains: ["/hbase/new is on a read-only under-store"]}}
  - run: {command: goosefs fsadmin report capacity -live, name: capacity}
  - expect: {output: {contains: ["Capacity information for live workers", "hbase-worker-2"]}}
  - kill: leader
  - run: {command: goosefs fs ls -R /typed, name: after}
  - expect: {output: {contains: ["DIR /typed/there", "100% /typed/there/empty"]}}
  - run: {command: goosefs fs rm -R /typed, name: rm-all}
  - expect: {output: {contains: ["/typed has been removed"]}}

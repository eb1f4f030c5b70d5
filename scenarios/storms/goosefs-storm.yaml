# yaml-language-server: $schema=../schema.json
name: goosefs-storm
about: >-
  Whatever the seed brings, upon masters, workers and clients of a GooseFS cluster. It serves while the faults are within
  tolerance, and loses only data whose every copy they destroy.

nodes: [node-a, node-b, node-c, node-d, node-e]
manifests: [../manifests/goosefs/dataset-with-two-mounts.yaml, ../manifests/goosefs/runtime-with-two-tiers.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files:
      - {path: CHANGES.md, size: 1290000}
      - {path: RELEASENOTES.md, size: 640000}
      - {path: api_compare_2.4.13_to_2.4.14.html, size: 38000}
      - {path: docs/index.html, size: 12000}
      - {path: docs/book/intro.html, size: 90000}
      - {path: old/2.4.12/CHANGES.md, size: 7000}
      - {path: old/2.4.13/CHANGES.md, size: 8000}
  - url: https://archive.example.org/spark/
    files:
      - {path: CHANGES.md, size: 21000}
      - {path: notes/april.txt, size: 3000}

workload:
  final_checks:
    - run: goosefs fs mkdir /final/a && goosefs fs touch /final/a/empty && goosefs fs mv /final/a /final/b
    - {run: goosefs fs ls -R /final, contains: [DIR /final/b, 100% /final/b/empty], lacks: [/final/a]}
    - {run: goosefs fs rm /final || echo refused, contains: [refused]}
    - run: goosefs fs mount /final/docs https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/docs/
    - {run: goosefs fs ls /final/docs, contains: [12000 PERSISTED, 0% /final/docs/index.html]}
    - {run: goosefs fs ls -h /final/docs, contains: [11.72KB]}
    - {run: goosefs fs count /final/docs, contains: [2 1 102000]}
    - {run: goosefs fs du -s /final/docs, contains: [102000 0 (0%)]}
    - {run: goosefs fs stat /final/docs/index.html, contains: [is a file path, length=12000]}
    - {run: goosefs fs cat /final/docs/index.html, contains: [a]}
    - {run: goosefs fs touch /final/docs/new || true, contains: [read-only]}
    - run: goosefs fs unmount /final/docs
    - {run: goosefs fs unmount /final/docs || echo refused, contains: [refused]}
    - {run: goosefs fs mount, contains: [/spark], lacks: [/final]}
    - {run: goosefs fs rm -R /final, contains: [has been removed]}
    - {run: goosefs fs masterInfo, contains: [leader master, hbase-master-0]}
    - {run: goosefs fsadmin report, contains: ["Lost Workers: 0", "Safe Mode: false"]}
    - {run: goosefs fsadmin report capacity, contains: [hbase-worker-0, SSD, HDD]}

storm:
  coverage: {runs: 95, files: 95, operations: 95}

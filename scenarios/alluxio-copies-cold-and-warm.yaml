# yaml-language-server: $schema=schema.json
name: alluxio-copies-cold-and-warm
about: >-
  The Alluxio guide: three masters, two workers, an application that lists a mirror's files, and a job that copies them twice,
  cold from the mirror and warm from the cache.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  fluid: v07
  by_hand: true
  files: [manifests/alluxio/nginx.yaml, manifests/alluxio/app.yaml]
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: # 550.82 MiB
      - {path: CHANGES.md, size: 1138950}
      - {path: RELEASENOTES.md, size: 667430}
      - {path: api_compare_2.3.4_to_2.3.5RC1.html, size: 29213}
      - {path: hbase-2.3.5-bin.tar.gz, size: 275300000}
      - {path: hbase-2.3.5-client-bin.tar.gz, size: 263500000}
      - {path: hbase-2.3.5-src.tar.gz, size: 36941039}
links:
  - {latency: {const: 20us}}
  - {to: under_stores, latency: {const: 4ms}, bandwidth: 14Mi}

parameters:
  disk: {bandwidth: 8Gi} # what a container copies goes to the page cache

workload: {clients: 0}
limits: {time: 3000s}

steps:
  - run: kubectl get pod -n fluid-system
  - expect: {output: {contains: [alluxioruntime-controller-, csi-nodeplugin-fluid-, 2/2, dataset-controller-]}}
  - run: kubectl create -f dataset.yaml
  - wait: 13s
  - run: {command: kubectl get dataset hbase, name: not bound}
  - expect: {output: {contains: [NotBound]}}
  - run: kubectl create -f runtime.yaml
  - wait: 120s
  - run: {command: kubectl get pod -o wide, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-master-2, hbase-worker-1, 2/2], lacks: [hbase-fuse]}}
  - run: {command: kubectl get dataset hbase, name: bound}
  - expect: {output: {contains: [550.82MiB, 0.00B, 4.00GiB, 0.0%, Bound]}}
  - run: {command: kubectl get alluxioruntime hbase -o wide, name: runtime}
  - run: kubectl get pv
  - expect: {output: {contains: [default/hbase, 100Gi, Bound]}}
  - run: kubectl get pvc
  - expect: {output: {contains: [hbase, Bound]}}
  - run: {command: kubectl exec -it hbase-master-0 -- alluxio fs masterInfo, name: masters}
  - expect: {output: {contains: ["Current leader master: hbase-master-", "hbase-master-2:20000"]}}
  - run: kubectl create -f nginx.yaml
  - wait: 30s
  - run: {command: kubectl exec -it nginx -- ls -1 /data/hbase, name: listing}
  - expect: {output: {contains: [CHANGES.md, hbase-2.3.5-src.tar.gz]}}
  - run: {command: "kubectl exec -it nginx -- bash -c 'du -h /data/hbase/*'", name: sizes}
  - expect: {output: {contains: ["1.1M\t/data/hbase/CHANGES.md", "263M\t/data/hbase/hbase-2.3.5-bin.tar.gz"]}}
  - run: kubectl create -f app.yaml
  - expect: {output: {contains: [job.batch/fluid-copy-test created]}}
  - run: kubectl wait --for=condition=complete job/fluid-copy-test --timeout=600s
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: cold}
  - expect: {output: {contains: [+ time cp -r /data/hbase ./, real]}}
  - wait: 100s
  - run: {command: kubectl get dataset hbase, name: cached}
  - expect: {output: {contains: [550.82MiB, 100.0%]}}
  - run: kubectl delete -f app.yaml
  - run: kubectl create -f app.yaml
  - run: kubectl wait --for=condition=complete job/fluid-copy-test --timeout=600s
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: warm}
  - expect: {output: {contains: ["real\t0m 0.4"]}} # the guide has 0.40 s
  - run: kubectl delete -f .

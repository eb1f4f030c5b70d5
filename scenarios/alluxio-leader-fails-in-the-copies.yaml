# yaml-language-server: $schema=schema.json
name: alluxio-leader-fails-in-the-copies
about: >-
  The leader fails during both copies of the Alluxio guide: its process is killed in the cold one, and its pod is deleted in the
  warm one. Both wait for the next leader and complete.

nodes: [10.0.1.2, 10.0.1.10, 10.0.1.15]
kubernetes:
  fluid: v07
  by_hand: true
  nodes: # the application is on the third, which caches nothing
    10.0.1.2: {labels: {cache: "yes"}}
    10.0.1.10: {labels: {cache: "yes"}}
  files: [manifests/alluxio/copy-from-afar.yaml]
manifests: [manifests/alluxio/dataset.yaml, manifests/alluxio/runtime-on-cache-nodes.yaml]
under_stores:
  - url: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
    files: # a tenth of the document's
      - {path: CHANGES.md, size: 113895}
      - {path: RELEASENOTES.md, size: 66743}
      - {path: api_compare_2.3.4_to_2.3.5RC1.html, size: 2921}
      - {path: hbase-2.3.5-bin.tar.gz, size: 27530000}
      - {path: hbase-2.3.5-client-bin.tar.gz, size: 26350000}
      - {path: hbase-2.3.5-src.tar.gz, size: 3694104}
links:
  - {latency: {const: 20us}}
  - {to: under_stores, latency: {const: 4ms}, bandwidth: 1400Ki}
  - {from: node/2, to: [node/0, node/1], bandwidth: 2Mi} # so little that the warm copy has a middle too

workload: {clients: 0}

steps:
  - run: kubectl create -f dataset.yaml -f runtime-on-cache-nodes.yaml
  - wait: 120s
  - run: {command: kubectl get dataset hbase, name: bound}
  - expect: {output: {contains: [55.08MiB, 0.00B, 0.0%, Bound]}}
  - run: kubectl create -f copy-from-afar.yaml
  - wait: 15s
  - run: {command: "kubectl exec $(kubectl get pod | awk '/fluid-copy-test/ {print $1}') -- ls hbase", name: in the cold copy}
  - expect: {output: {contains: [hbase-2.3.5-bin.tar.gz], lacks: [hbase-2.3.5-src.tar.gz]}}
  - kill: leader
  - expect: {leader: changed, within: 60s}
  - run: kubectl wait --for=condition=complete job/fluid-copy-test --timeout=600s
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: cold}
  - expect: &whole
      output:
        contains:
          - "113895\thbase/CHANGES.md"
          - "27530000\thbase/hbase-2.3.5-bin.tar.gz"
          - "26350000\thbase/hbase-2.3.5-client-bin.tar.gz"
          - "3694104\thbase/hbase-2.3.5-src.tar.gz"
          - "57757663\thbase\n"
        lacks: [error, "cp:"]
  - wait: 120s
  - run: {command: kubectl get dataset hbase, name: cached}
  - expect: {output: {contains: [55.08MiB, 100.0%, Bound]}}
  - run: kubectl delete job fluid-copy-test
  - run: kubectl create -f copy-from-afar.yaml
  - wait: 12s
  - run: {command: "kubectl exec $(kubectl get pod | awk '/fluid-copy-test/ {print $1}') -- ls hbase", name: in the warm copy}
  - expect: {output: {contains: [hbase-2.3.5-bin.tar.gz], lacks: [hbase-2.3.5-src.tar.gz]}}
  - delete_pod: leader
  - expect: {leader: changed, within: 60s}
  - run: kubectl wait --for=condition=complete job/fluid-copy-test --timeout=600s
  - run: {command: "kubectl logs $(kubectl get pod | awk '/fluid-copy-test/ {print $1}')", name: warm}
  - expect: *whole
  - wait: 100s
  - run: {command: kubectl get pod, name: pods}
  - expect: {output: {contains: [hbase-master-0, hbase-master-1, hbase-master-2], lacks: [Terminating, Pending, 0/2, 1/2]}}
  - run: {command: kubectl get dataset hbase, name: afterwards}
  - expect: {output: {contains: [55.08MiB, 100.0%, Bound]}}

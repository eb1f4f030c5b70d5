# yaml-language-server: $schema=schema.json
name: jindo-disk-that-does-not-follow
about: >-
  The master moves to another node while attach and detach calls fail, lose their response, or are slow. Each time it waits for
  its disk and recovers.

nodes: [cn-beijing.192.168.0.1, cn-beijing.192.168.0.2, cn-beijing.192.168.0.3]
kubernetes:
  by_hand: true
  storage_classes: [alicloud-disk-topology-alltype]
  nodes:
    cn-beijing.192.168.0.1: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.2: {zone: cn-beijing-a, memory: 64Gi}
    cn-beijing.192.168.0.3: {zone: cn-beijing-a, memory: 64Gi}
  files: [manifests/jindo/secret.yaml, manifests/jindo/pvc.yaml, manifests/jindo/pod.yaml]
manifests: [manifests/jindo/dataset.yaml]
under_stores:
  - url: oss://stormglass-demo/data/
    endpoint: oss-cn-beijing-internal.aliyuncs.com
    credentials: {secret: {name: access-key, id: fs.oss.accessKeyId, secret: fs.oss.accessKeySecret}}
    files:
      - {path: CHANGES.md, size: 338950}

workload: {clients: 0}
verdict: unavailable # one master: while it moves nobody serves

steps:
  - run: kubectl create -f secret.yaml -f pvc.yaml -f dataset.yaml
  - wait: 60s
  - attach_fails: {target: nodes, answers: error, for: 50s}
  - run: {command: "node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')"}
  - run: kubectl cordon $node && kubectl delete pod demo-jindofs-master-0
  - wait: 40s
  - run: kubectl uncordon $node && kubectl get pod demo-jindofs-master-0
  - expect: {output: {contains: [ContainerCreating]}}
  - expect: {leader: present, within: 3m}
  - attach_fails: {target: nodes, answers: lost, for: 50s}
  - run: {command: "node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')"}
  - run: kubectl cordon $node && kubectl delete pod demo-jindofs-master-0
  - wait: 40s
  - run: kubectl uncordon $node && kubectl get pod demo-jindofs-master-0
  - expect: {output: {contains: [ContainerCreating]}}
  - expect: {leader: present, within: 3m}
  - attach_fails: {target: nodes, answers: slow, for: 50s}
  - run: {command: "node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')"}
  - run: kubectl cordon $node && kubectl delete pod demo-jindofs-master-0
  - wait: 40s
  - run: kubectl uncordon $node && kubectl get pod demo-jindofs-master-0
  - expect: {output: {contains: [ContainerCreating]}}
  - expect: {leader: present, within: 3m}

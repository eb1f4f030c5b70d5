# Curvine with three masters, two workers, and a mount on each node. All that the configuration does not name is a default.
apiVersion: v1
kind: ConfigMap
metadata: {name: curvine}
data:
  cluster.toml: |
    format_master = false
    format_worker = false

    [master]
    meta_dir = "/data/meta"
    log = {log_dir = "stdout"}

    [journal]
    journal_dir = "/data/journal"
    journal_addrs = [
        {id = 1, hostname = "master-0.master", port = 8996},
        {id = 2, hostname = "master-1.master", port = 8996},
        {id = 3, hostname = "master-2.master", port = 8996},
    ]

    [worker]
    data_dir = ["[DISK]/data/blocks"]
    log = {log_dir = "stdout"}

    [log]
    log_dir = "stdout"
---
apiVersion: v1
kind: Service
metadata: {name: master}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: master}, ports: [{port: 8995}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: master}
spec:
  serviceName: master
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: master}}
  template:
    metadata: {labels: {app: master}}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {labelSelector: {matchLabels: {app: master}}, topologyKey: kubernetes.io/hostname}
      containers:
        - name: master
          image: curvine
          command: [curvine-server, --service, master, --conf, /etc/curvine/cluster.toml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CURVINE_MASTER_HOSTNAME, value: $(POD).master}
          volumeMounts: [{name: data, mountPath: /data}, {name: conf, mountPath: /etc/curvine}]
      volumes:
        - {name: conf, configMap: {name: curvine}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: worker}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: worker}, ports: [{port: 8997}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: worker}
spec:
  serviceName: worker
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      containers:
        - name: worker
          image: curvine
          command: [curvine-server, --service, worker, --conf, /etc/curvine/cluster.toml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CURVINE_WORKER_HOSTNAME, value: $(POD).worker}
          volumeMounts: [{name: data, mountPath: /data}, {name: conf, mountPath: /etc/curvine}]
      volumes:
        - {name: conf, configMap: {name: curvine}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: mount}
spec:
  selector: {matchLabels: {app: mount}}
  template:
    metadata: {labels: {app: mount}}
    spec:
      containers:
        - name: mount
          image: curvine
          command:
            - sh
            - -c
            - |
              # A daemon that was killed has left a dead mount.
              fusermount -uzq /mnt/fs
              mkdir -p /mnt/fs

              exec curvine-fuse --conf /etc/curvine/cluster.toml --mnt-path /mnt/fs
          securityContext: {privileged: true}
          volumeMounts:
            - {name: shared, mountPath: /mnt, mountPropagation: Bidirectional}
            - {name: conf, mountPath: /etc/curvine}
      volumes:
        - {name: shared, hostPath: {path: /mnt/shared, type: DirectoryOrCreate}}
        - {name: conf, configMap: {name: curvine}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  serviceName: app
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: curvine
          command: [sleep, infinity]
          volumeMounts: [{name: shared, mountPath: /mnt, mountPropagation: HostToContainer}]
      volumes:
        - {name: shared, hostPath: {path: /mnt/shared, type: DirectoryOrCreate}}

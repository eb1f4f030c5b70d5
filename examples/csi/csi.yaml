name: csi
about: A small CSI plugin mounts a FUSE file system into a pod. The pod's files survive its deletion and a power loss.

manifests: manifests.yaml
nodes: 2
images:
  app: {packages: {busybox: [/bin/busybox]}}
  shelf:
    packages:
      bindfs: [/usr/bin/bindfs]
      mount: [/bin/mount, /bin/umount]
      python3: [/usr/bin/python3, /usr/lib/python3.*]
      python3-grpcio: [/usr/lib/python3/dist-packages/grpc, /usr/lib/python3/dist-packages/six.py]
    copy: {/plugin.py: plugin.py}
    env: {PYTHONDONTWRITEBYTECODE: "1"}
filesystem: ext4

workloads:
  # The plugin does not mount a volume again when it restarts.
  - {hosts: [app-0], files: {path: /data, durable: fsync, remount: false}}

for: 90s
steps:
  - wait: 5s
  - delete_pod: app-0
  - wait: 20s
  - power_loss: {target: node-1, restart_after: 5s}

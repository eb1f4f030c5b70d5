name: fluid-taint
about: The only master's node gets a taint. The master moves to another node with its journal's volume.

# docs/how-to/fluid.md has the commands that make the files in target.
manifests: [../../target/fluid/fluid.yaml, manifests/dataset.yaml, manifests/one-master.yaml, manifests/application.yaml]
nodes: 3
images:
  fluidcloudnative/alluxioruntime-controller: &archive {archive: ../../target/fluid/images.tar}
  fluidcloudnative/application-controller: *archive
  fluidcloudnative/csi-node-driver-registrar: *archive
  fluidcloudnative/dataset-controller: *archive
  fluidcloudnative/fluid-csi: *archive
  fluidcloudnative/fluid-webhook: *archive
  alluxio/alluxio-dev:2.9.0: *archive
  debian:12: *archive
filesystem: ext4
spin_limit: 100s
ready_within: 5m
throttle_busy_loops: true

control_plane:
  programs: ../../target/control-plane/bin
  # Fluid copies Alluxio's statistics into these fields.
  ignore: ["*/hbase:status.cacheStates.*", "datasets/hbase:status.fileNum", "datasets/hbase:status.ufsTotal"]
ready:
  - dataset/hbase --for=jsonpath={.status.phase}=Bound

workloads:
  # Alluxio writes a file once. Without FuseRecovery, a restart of the daemon would leave the pod a dead mount.
  - hosts: [app-0]
    files: {path: /data, durable: close, operations: [create, rename, remove], remount: false}
    within: 60s
checks:
  - {hosts: [app-0], command: [sh, -c, 'test "$(cat /data/hbase/CHANGES.md)" = "$(seq 1000)"']}

for: 50s
steps:
  - wait: 3s
  - taint: {target: hbase-master-0, for: 45s}

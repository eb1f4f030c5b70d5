name: fluid-deletion
about: A user deletes a Dataset while the API server fails some requests. Nothing of its cache may stay behind.

# docs/how-to/fluid.md has the commands that make the files in target.
manifests: [../../target/fluid/fluid.yaml, manifests/dataset.yaml, manifests/one-master.yaml]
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
  changes:
    - delete dataset/hbase --wait=false --ignore-not-found
ready:
  - dataset/hbase --for=delete

for: 10s
storm: {only: [api_fails]}

name: late-changes-through-on-a-directory
about: Masters freeze while a few names in a directory get new files in every way, with THROUGH.
nodes: [node-a, node-b, node-c]
manifests:
  - manifests/runtime.yaml
  - inline: |
      apiVersion: data.fluid.io/v1alpha1
      kind: Dataset
      metadata: {name: demo}
      spec:
        mounts:
          - mountPoint: file:///srv/data/
            name: data
            options: {goosefs.user.file.writetype.default: THROUGH}
under_stores:
  - {url: "file:///srv/data/", files: []}
# A master that wakes then makes its call before it learns of its successor.
parameters: {schedule: fifo, disk: {sync: {min: 1ms, max: 2ms}}}
# Only one program uses the mount, so that the short load of an enumeration has every step.
usage: {}
workload:
  clients: 0
  root: /data/work
  programs: [reuses]
  file_size: {min: 1, max: 2000}
  think_time: {min: 20ms, max: 80ms}
storm: {faults: [freeze], for: 30s}

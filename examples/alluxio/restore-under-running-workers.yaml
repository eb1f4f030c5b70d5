name: restore-under-running-workers
about: >-
  The journal of the only master is restored from a snapshot, while the worker and the mount run. The bucket still has the files that
  the master has forgotten. The model and real Alluxio 2.9.3 must print the same.
profile: alluxio-2.9
nodes: [n1, n2]
kubernetes: {storage_classes: [disk], nodes: {n1: {zone: a}, n2: {zone: a}}}
manifests: [manifests/journal-on-a-claim-over-a-bucket.yaml]
access: mount
# Any change of the leader can show this bug of Alluxio.
known: [alluxio-close-is-lost-until-its-worker-has-registered]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: part-0.bin, size: 16Ki}]}
workload: {clients: 0, programs: [writes], root: /demo/work, tail: 5s, file_size: {min: 1Ki, max: 16Ki}}
verdict: data_loss
steps:
  - run: kubectl wait --for=condition=ready pod/app --timeout=120s
  - run: kubectl exec app -- sh -c 'for name in kept removed replaced; do echo old > /data/demo/$name; done'
  - run: kubectl exec app -- mkdir /data/demo/unlisted
  - run: kubectl exec app -- ls /data/demo
  - wait: 5s
  - snapshot_volumes: {target: masters, name: nightly}
  - run: kubectl exec app -- rm /data/demo/removed /data/demo/replaced
  - run: kubectl exec app -- sh -c 'for name in added opened replaced unlisted/later; do echo newer > /data/demo/$name; done'
  - wait: 5s
  - restore_volumes: {target: masters, name: nightly}
  - expect: {service: available, within: 120s}
  - wait: 15s

  # The master lists what the snapshot has.
  - run: kubectl exec app -- ls /data/demo
  - expect: {output: {contains: [kept, removed, replaced], lacks: [added, opened]}}

  # The first listing of a directory asks the bucket.
  - run: kubectl exec app -- ls /data/demo/unlisted
  - expect: {output: {contains: [later]}}

  # It looks into the bucket for a name that it lacks, and for no other.
  - run: kubectl exec app -- cat /data/demo/opened
  - expect: {output: {contains: [newer]}}
  - run: kubectl exec app -- ls /data/demo
  - expect: {output: {contains: [opened], lacks: [added]}}

  # This is the command that a report names.
  - run: alluxio fs loadMetadata -R -F /
  - run: kubectl exec app -- ls /data/demo
  - expect: {output: {contains: [added, kept, opened, replaced], lacks: [removed]}}
  - run: kubectl exec app -- cat /data/demo/added /data/demo/replaced
  - expect: {output: {contains: [newer], lacks: [old]}}

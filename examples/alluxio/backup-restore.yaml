name: backup-restore
about: Three masters are formatted, and start from a backup. Writes from before it survive; later ones are reported lost.
profile: alluxio-2.9
nodes: [n1, n2, n3]
manifests: [../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: part-0.bin, size: 16Ki}]}
# Outside of the mount, so that no under-store brings a file back.
workload: {clients: 2, root: /work, tail: 5s, file_size: {min: 1Ki, max: 16Ki}}
verdict: data_loss
steps:
  - wait: 10s
  - run: backup=$(alluxio fsadmin backup | awk '/URI/ {print $4}')
  - wait: 5s
  - kill: masters
  - run: alluxio formatMasters && alluxio-start.sh -i $backup masters
  - expect: {service: available, within: 90s}

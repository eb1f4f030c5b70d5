name: case
about: <em>Prints credentials and markup, and ends with a command that fails.
nodes: [n1]
kubernetes: {}
manifests: [<em>cache.yaml]
under_stores:
  - {url: "s3://demo/set/", endpoint: store.example.org, files: [{path: a.bin, size: 1Ki}]}
workload: {clients: 0, tail: 0s}
steps:
  - run: kubectl get dataset,alluxioruntime,configmap,pod -o yaml
  - run: kubectl get dataset -o json
  - run: kubectl describe dataset demo
  - run: alluxio fs mkdir "/<em>"
  - run: alluxio fs ls /
  - run: k=hush-variable; alluxio fs updateMount --option fs.obs.session.token=$k /demo
  - run: alluxio fs mount
  - expect: {output: {lacks: [hush-secret-key]}}
  - run: alluxio fs mount --option fs.s3a.secret.key=hush-typed '/<em>/</script>' s3://me:hush/typed@other/

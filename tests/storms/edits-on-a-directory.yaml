name: edits-on-a-directory
about: Every kind of fault, while files are edited in a small cache over a local directory.
nodes: [node-a, node-b, node-c]
manifests: [manifests/directory.yaml, manifests/runtime.yaml]
under_stores:
  - {url: "file:///srv/data/", files: [{path: a.txt, size: 70000}]}
parameters: {master: {block_size: 4Ki}}
workload: {clients: 1, root: /data/work, programs: [edits]}
storm: {vary: {stores: true, stored_files: true}}

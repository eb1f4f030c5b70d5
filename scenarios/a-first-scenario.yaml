# yaml-language-server: $schema=schema.json
#
#   stormglass run a-first-scenario --seed 7          one run
#   stormglass run a-first-scenario --seeds 0..100    100 runs, each with other timing
#   stormglass shell a-first-scenario                 type what happens, and save it
#   stormglass schema                                 all keys
name: a-first-scenario
about: The leading master is killed under load. Another one takes over, and clients lose nothing.

# Machines by address. Masters, workers and clients are spread over them.
nodes: [10.0.0.1, 10.0.0.2, 10.0.0.3]

# As you would give them to kubectl. You can list your own files here.
manifests:
  - manifests/a-first-scenario/dataset.yaml
  - manifests/a-first-scenario/runtime.yaml

# What the dataset mounts, with files of these sizes.
under_stores:
  - url: https://data.example.org/set/
    files:
      - {path: part-0.bin, size: 4Mi}
      - {path: part-1.bin, size: 4Mi}
      - {path: README.txt, size: 2Ki}

# What happens. Clients read and write all the while, and every answer is judged. The end is judged by itself: all faults are healed,
# and the cache must serve again.
steps:
  - wait: 20s
  - kill: leader # or power_loss, freeze, partition, disk_full and others; `follower`, `workers`, `fuse/0` are targets too
  - expect: {leader: changed, within: 40s}
  - run: {command: goosefs fsadmin report, name: report}
  - restart: victim
  - wait: 20s

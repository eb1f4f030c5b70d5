test: TEST
seed: 3
date: 1799539200
steps:
  - wait: 1s
  - kill: {target: db, restart_after: 1s}

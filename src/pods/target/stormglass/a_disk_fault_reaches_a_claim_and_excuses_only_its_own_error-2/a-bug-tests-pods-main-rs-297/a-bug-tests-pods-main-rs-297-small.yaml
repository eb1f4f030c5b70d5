test: a_disk_fault_reaches_a_claim_and_excuses_only_its_own_error
seed: 0
steps:
  - wait: 253ms
  - disk_read_only: {target: web-0, for: 13s436ms}
  - wait: 3s969ms
  - disk_read_only: {target: web-0, for: 18ms}
  - wait: 1s280ms
  - disk_read_only: {target: web-0, for: 3s30ms}
  - wait: 2s725ms
  - disk_read_only: {target: web-1, for: 26ms}
  - wait: 847ms
  - disk_read_only: {target: web-0, for: 878ms}
  - wait: 650ms
  - disk_read_only: {target: web-1, for: 60ms}
  - wait: 5s160ms
  - disk_read_only: {target: web-0, for: 23ms}
  - wait: 5s438ms
  - disk_read_only: {target: web-1, for: 7s636ms}
  - wait: 3s918ms
  - disk_read_only: {target: web-1, for: 71ms}
  - wait: 1s634ms
  - disk_read_only: {target: web-0, for: 1s530ms}
  - wait: 1s279ms
  - disk_read_only: {target: web-1, for: 129ms}

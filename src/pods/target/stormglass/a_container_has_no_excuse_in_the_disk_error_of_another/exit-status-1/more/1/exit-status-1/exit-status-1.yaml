test: a_container_has_no_excuse_in_the_disk_error_of_another
seed: 0
steps:
  - wait: 253ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 13s436ms}
  - wait: 3s969ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 18ms}
  - wait: 1s280ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 3s30ms}
  - wait: 2s725ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 26ms}
  - wait: 847ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 878ms}
  - wait: 650ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 60ms}
  - wait: 5s160ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 23ms}
  - wait: 5s438ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 7s636ms}
  - wait: 3s918ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 71ms}
  - wait: 1s634ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 1s530ms}
  - wait: 1s279ms
  - disk_read_only: {target: a-76d877ccfb-gkd6s, for: 129ms}

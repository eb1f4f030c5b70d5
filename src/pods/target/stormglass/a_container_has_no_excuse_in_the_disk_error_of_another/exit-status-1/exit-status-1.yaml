test: a_container_has_no_excuse_in_the_disk_error_of_another
seed: 2
steps:
  - wait: 5s389ms
  - disk_read_only: {target: a-76d877ccfb-d84cw, for: 15ms}
  - wait: 4s729ms
  - disk_read_only: {target: a-76d877ccfb-d84cw, for: 18ms}
  - wait: 5s182ms
  - disk_read_only: {target: a-76d877ccfb-d84cw, for: 697ms}
  - wait: 3s165ms
  - disk_read_only: {target: a-76d877ccfb-d84cw, for: 370ms}
  - wait: 8s783ms
  - disk_read_only: {target: a-76d877ccfb-d84cw, for: 1s959ms}

test: a_storm_also_deletes_the_pods_that_replace_others
seed: 1
steps:
  - wait: 4s626ms
  - delete_pod: {target: a-57d8676fc6-pghz7}
  - wait: 4s719ms
  - delete_pod: {target: a-57d8676fc6-2nx5f}
  - wait: 6s678ms
  - delete_pod: {target: a-57d8676fc6-p547r}
  - wait: 6s304ms
  - delete_pod: {target: a-57d8676fc6-pghz7}
  - wait: 3s252ms
  - delete_pod: {target: a-57d8676fc6-pghz7}
  - wait: 9s533ms
  - delete_pod: {target: a-57d8676fc6-pghz7}
  - wait: 2s157ms
  - delete_pod: {target: a-57d8676fc6-pghz7}
  - wait: 6s129ms
  - delete_pod: {target: a-57d8676fc6-pghz7}
  - wait: 9s867ms
  - delete_pod: {target: a-57d8676fc6-pghz7}

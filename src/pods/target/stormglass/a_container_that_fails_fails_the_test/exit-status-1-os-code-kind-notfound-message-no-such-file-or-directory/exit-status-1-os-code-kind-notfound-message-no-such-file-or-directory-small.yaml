test: a_container_that_fails_fails_the_test
seed: 0
steps: []

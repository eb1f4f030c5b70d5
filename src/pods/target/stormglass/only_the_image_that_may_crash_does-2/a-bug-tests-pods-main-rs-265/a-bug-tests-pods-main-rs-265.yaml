test: only_the_image_that_may_crash_does
seed: 0
steps: []

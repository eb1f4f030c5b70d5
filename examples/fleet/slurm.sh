#!/bin/bash
# 16 shards of one hunt as a Slurm job array: `sbatch slurm.sh`. To run shard 7 again: `sbatch --array=7 slurm.sh`.
# All nodes must see the folders `found` and `corpus`. When all shards are done: `stormglass merge found --into all`.
#SBATCH --job-name=storms
#SBATCH --array=1-16
#SBATCH --cpus-per-task=2
#SBATCH --time=01:30:00
exec stormglass hunt --for 1h --shard "$SLURM_ARRAY_TASK_ID/16" --jobs "${SLURM_CPUS_PER_TASK:-2}" --corpus corpus --failures found --quiet

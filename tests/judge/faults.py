"""Draws the written steps of a scenario. Faults follow each other, so each one finds its target running."""

import random
from dataclasses import dataclass

# `{time}` is the fault's duration.
FAULTS = {
    "kill-db": "kill: {target: db, restart_after: {time}}",
    "terminate-db": "terminate: {target: db, for: {time}}",
    "power-loss-db": "power_loss: {target: db, restart_after: {time}}",
    "silent-kill-db": "silent_kill: {target: db, for: {time}}",
    "new-address-db": "new_address: {target: db, for: {time}}",
    "freeze-db": "freeze: {target: db, for: {time}}",
    "partition-db": "partition: {from: web, to: db, for: {time}}",
    "hold-db": "hold: {from: web, to: db, for: {time}}",
    "slow-db": "degrade: {from: web, to: db, latency: {const: 700ms}, for: {time}}",
    "reset-db": "reset_connections: {from: web, to: db}",
    "refuse-db": "connect_fails: {from: web, to: db, how: refused, for: {time}}",
    "dns-fails": "dns: {target: web, answers: silent, for: {time}}",
    "kill-web": "kill: {target: web, restart_after: {time}}",
    "terminate-web": "terminate: {target: web, for: {time}}",
    "freeze-web": "freeze: {target: web, for: {time}}",
}

# A written fault must act. A pool opens too few connections for some faults, and without one nothing stays open.
WITH_POOL = {"refuse-db": "kill-db", "dns-fails": "partition-db"}
WITHOUT_POOL = {"reset-db": "refuse-db"}

# A moment may have to wait for a pass of the tests.
MOMENT_MS = 10_000


@dataclass(frozen=True)
class Schedule:
    faults: list[str]
    steps: list[str]
    seconds: int


def draw_schedule(rng: random.Random, last: tuple[str, ...], moment: str | None, has_pool: bool) -> Schedule:
    """The last fault is one of `last`. With a `moment` it is the only one, and comes at that line of the log."""
    earlier = [] if moment else rng.choices(list(FAULTS), k=rng.choice([0, 0, 0, 1, 1, 2]))
    # A later fault of the service would start it again, and could cure its bug.
    earlier.sort(key=lambda fault: not fault.endswith("-web"))
    replacements = WITH_POOL if has_pool else WITHOUT_POOL
    faults = [replacements.get(fault, fault) for fault in [*earlier, rng.choice(last)]]

    steps = []
    total_ms = MOMENT_MS if moment else 0
    pause_ms = rng.randrange(200, 3000, 10)
    for fault in faults:
        duration_ms = rng.randrange(2000, 5000, 100)
        if moment:
            steps.append(f'moment: {{says: "log * stdout: {moment}", on: web}}')
        else:
            steps.append(f"wait: {pause_ms}ms")
        steps.append(FAULTS[fault].replace("{time}", f"{duration_ms}ms"))
        total_ms += pause_ms
        pause_ms = duration_ms + rng.randrange(1000, 3000, 10)

    return Schedule(faults, steps, (total_ms + pause_ms) // 1000 + 1)

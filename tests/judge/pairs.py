"""Draws a pair of applications from a seed. The twins differ only in the variable BUG."""

import random
from dataclasses import dataclass

from bugs import BUGS, Bug, Shows
from faults import Schedule, draw_schedule
from suite import Suite, draw_suite

# Node.js and pytest are rare, because each of their starts costs much processor time.
LANGUAGES = {"python": 80, "node": 20}
TOOLS = {"surefire": 19, "jest": 19, "gotestsum": 19, "tap": 13, "script": 22, "pytest": 3, "node-test": 5}

# `%s` is the error's own text.
ERROR_TEXTS = (
    "ERROR redis: %s",
    "WARN request failed, will recover: %s",
    '{"level":"error","event":"store_unavailable","detail":"%s"}',
    "Datenbank nicht erreichbar",
    "FATAL la base ne répond pas",
    "E1042",
    "the backend is warming up",
    "",
)

# A value that is listed twice is twice as likely. The service reads all but RESTART and those of the API's client.
VARIABLES = {
    "POOL_SIZE": ("0", "0", "1", "2", "4", "8"),
    "POOL_ORDER": ("fifo", "lifo"),
    "POOL_DROPS": ("one", "all"),
    "RETRIES": ("0", "0", "1", "2"),
    "STORE_TIMEOUT": ("1", "1", "2"),
    "COOL_DOWN": ("0", "0", "0", "2"),
    "READ_ONLY_FOR": ("0", "0", "0", "2"),
    "RATE_LIMIT": ("1000", "100000"),
    "MAX_IN_FLIGHT": ("4", "100"),
    "WORKER": ("yes", "no"),
    "SERVES_STALE": ("yes", "no"),
    "PENDING_STATUS": ("202", "404"),
    "ON_ERROR": ("answer", "trace", "exit", "exit", "raise", "wrap"),
    "ERROR_STATUS": ("500", "503"),
    "ERROR_TEXT": ERROR_TEXTS,
    "EXIT_CODE": ("1", "1", "3", "70"),
    "RESTART": ("always", "unless-stopped", "on-failure"),
    "API": ("web:8000", "localhost:8080"),
    "API_RETRIES": ("0", "0", "0", "1"),
}

UNTIDY_SHARE = 0.07
TIGHT_RATE_LIMIT_SHARE = 0.04


@dataclass(frozen=True)
class Pair:
    seed: int
    bug: Bug
    language: str
    tool: str
    variables: dict[str, str]
    suite: Suite
    schedule: Schedule
    within_seconds: int

    def describe(self) -> str:
        faults = ", ".join(self.schedule.faults)
        return f"{self.bug.name}; {self.language}, {self.tool}, {len(self.suite)} tests; {faults}"


def draw_weighted(rng: random.Random, weights: dict[str, int]) -> str:
    return rng.choices(list(weights), list(weights.values()))[0]


def draw_pair(seed: int) -> Pair:
    rng = random.Random(seed)
    # Consecutive seeds take the bugs in turn, so that a short range has them all.
    bug = BUGS[seed % len(BUGS)]

    choices = VARIABLES | bug.needs
    if bug.shows is Shows.AFTER_FAULTS and bug.name != "lock-never-expires":
        # An exit would cure what the process has in its memory.
        choices["ON_ERROR"] = ("answer", "answer", "trace")
    variables = {name: rng.choice(values) for name, values in choices.items()}

    is_untidy = rng.random() < UNTIDY_SHARE
    suite = draw_suite(rng, bug.test, variables["WORKER"] == "yes", is_untidy)
    requests = sum(len(steps) for steps in suite.values())
    polls = sum(name.startswith("job_is_done") for name in suite)

    # A round trip can take 200 ms, and three passes must fit in after the pool, the breaker and the lock have healed.
    within_seconds = max(rng.choice([20, 25, 30]), 14 + 3 * requests + 4 * polls)
    if rng.random() < TIGHT_RATE_LIMIT_SHARE:
        variables["RATE_LIMIT"] = str(4 * (requests + 3 * polls))
        within_seconds += 10

    # Few faults would hit the short life of the untidy test's user by chance.
    moment = bug.moment or ("registered a user" if is_untidy and rng.random() < 0.5 else None)
    schedule = draw_schedule(rng, bug.faults, moment, has_pool=variables["POOL_SIZE"] != "0")

    language = draw_weighted(rng, LANGUAGES)
    return Pair(seed, bug, language, draw_weighted(rng, TOOLS), variables, suite, schedule, within_seconds)

"""The bugs that an application can have, and what each one needs to show. python/ and node/ have their code."""

from dataclasses import dataclass, field
from enum import Enum

Needs = dict[str, tuple[str, ...]]


class Shows(Enum):
    """What makes a bug a failure of the run."""

    AFTER_FAULTS = "it fails a test after the faults, and never heals"
    AS_SUCCESS = "a test gets a success in place of 401, 403 or 404, and has met no error"
    AS_EXIT = "it ends the process"


# The names are those of faults.py. Each of these fails calls to Redis for some seconds.
OUTAGES = ("kill-db", "terminate-db", "power-loss-db", "freeze-db", "partition-db", "refuse-db", "dns-fails")
RESTARTS = ("kill-db", "terminate-db", "power-loss-db", "silent-kill-db", "reset-db")
STALLS = ("freeze-db", "hold-db")


@dataclass(frozen=True)
class Bug:
    name: str
    shows: Shows
    # One of these is the last fault, so that no later one cures the bug.
    faults: tuple[str, ...] = OUTAGES
    # The suite has this test of suite.py.
    test: str = "item_round_trip"
    # Both twins get one of these values for each variable.
    needs: Needs = field(default_factory=dict)
    # The last fault waits for this line of the service's log.
    moment: str | None = None


WORKER: Needs = {"WORKER": ("yes",)}
# Without a breaker and a read-only mode, a request meets the bug of a pool itself, and so gets its mark.
DIRECT: Needs = {"COOL_DOWN": ("0",), "READ_ONLY_FOR": ("0",)}
SMALL_POOL = DIRECT | {"POOL_SIZE": ("1", "2", "3")}
POOL = DIRECT | {"POOL_SIZE": ("1", "2", "4", "8")}
BREAKER: Needs = {"COOL_DOWN": ("2", "3")}
# The service must stay up during the fault, and give up on Redis before the fault ends.
ANSWERS_SOON: Needs = {"ON_ERROR": ("answer", "trace"), "RETRIES": ("0",), "STORE_TIMEOUT": ("1",)}

BUGS = (
    Bug("pool-slot-leaks", Shows.AFTER_FAULTS, needs=SMALL_POOL),
    Bug("dead-connection-stays-in-pool", Shows.AFTER_FAULTS, RESTARTS, needs=POOL | {"RETRIES": ("0",)}),
    Bug("late-reply-stays-in-pool", Shows.AFTER_FAULTS, STALLS, needs=SMALL_POOL | {"STORE_TIMEOUT": ("1",)}),
    Bug("address-resolved-once", Shows.AFTER_FAULTS, ("new-address-db",), needs=DIRECT),
    Bug("reconnect-forgets-select", Shows.AFTER_FAULTS, RESTARTS, "price_is_listed", POOL),
    Bug("cool-down-in-wrong-unit", Shows.AFTER_FAULTS, needs=BREAKER),
    Bug("refusals-keep-breaker-open", Shows.AFTER_FAULTS, needs=BREAKER | WORKER),
    Bug("read-only-mode-stays", Shows.AFTER_FAULTS, needs={"READ_ONLY_FOR": ("1", "2")}),
    Bug("error-is-cached", Shows.AFTER_FAULTS, test="price_is_listed"),
    Bug("mutex-held-after-error", Shows.AFTER_FAULTS, test="export_has_price"),
    Bug("in-flight-count-leaks", Shows.AFTER_FAULTS, needs={"MAX_IN_FLIGHT": ("1", "2")}),
    Bug("worker-stops", Shows.AFTER_FAULTS, test="job_is_done", needs=WORKER),
    Bug("lease-is-not-renewed", Shows.AFTER_FAULTS, test="report_is_served", needs=WORKER),
    Bug("lock-never-expires", Shows.AFTER_FAULTS, ("kill-db", "kill-web"), "checkout_works", moment="charging a card"),
    Bug("login-fails-open", Shows.AS_SUCCESS, test="stranger_is_refused", needs=ANSWERS_SOON),
    Bug("ban-list-fails-open", Shows.AS_SUCCESS, test="banned_user_is_refused", needs=ANSWERS_SOON),
    Bug("error-becomes-empty-item", Shows.AS_SUCCESS, test="unknown_item_is_missing", needs=ANSWERS_SOON),
    Bug("type-error-in-handler", Shows.AS_EXIT),
    Bug("name-error-in-handler", Shows.AS_EXIT),
    Bug("division-by-zero-in-handler", Shows.AS_EXIT),
    Bug("assertion-in-handler", Shows.AS_EXIT),
    Bug("name-error-at-shutdown", Shows.AS_EXIT, ("terminate-web",)),
    Bug("stale-pid-file", Shows.AS_EXIT, ("kill-web",)),
    Bug("exit-code-0-prevents-restart", Shows.AS_EXIT, needs={"ON_ERROR": ("exit",), "RESTART": ("on-failure",)}),
    Bug("watchdog-is-not-reset", Shows.AS_EXIT, needs=WORKER | {"ON_ERROR": ("answer",)}),
)

"""The variables of the service, and the mark that it leaves where its bug acts. node/settings.js is the same."""

import os
import threading

BUG = os.environ["BUG"]
POOL_SIZE = int(os.environ["POOL_SIZE"])
POOL_ORDER = os.environ["POOL_ORDER"]
POOL_DROPS = os.environ["POOL_DROPS"]
RETRIES = int(os.environ["RETRIES"])
STORE_TIMEOUT = float(os.environ["STORE_TIMEOUT"])
COOL_DOWN = float(os.environ["COOL_DOWN"])
READ_ONLY_FOR = float(os.environ["READ_ONLY_FOR"])
RATE_LIMIT = int(os.environ["RATE_LIMIT"])
MAX_IN_FLIGHT = int(os.environ["MAX_IN_FLIGHT"])
HAS_WORKER = os.environ["WORKER"] == "yes"
SERVES_STALE = os.environ["SERVES_STALE"] == "yes"
PENDING_STATUS = int(os.environ["PENDING_STATUS"])
ON_ERROR = os.environ["ON_ERROR"]
ERROR_STATUS = int(os.environ["ERROR_STATUS"])
ERROR_TEXT = os.environ["ERROR_TEXT"]
EXIT_CODE = int(os.environ["EXIT_CODE"])

request = threading.local()


def witness() -> None:
    """Call this only where the correct twin would act differently. Outside of a request, the ID is `none`."""
    with open(f"/tmp/witness-bug-{getattr(request, 'id', 'none')}", "w") as file:
        file.write("1")

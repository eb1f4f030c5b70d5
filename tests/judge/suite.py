"""Draws the API tests of an application. api/api_client.py describes the steps."""

import random

TESTS = {
    "item_round_trip": ["PUT /items/{id} 201", "GET /items/{id} 200 {id}"],
    "deleted_item_is_missing": ["PUT /items/{id} 201", "DELETE /items/{id} 200", "GET /items/{id} 404"],
    "unknown_item_is_missing": ["GET /items/{id} 404"],
    "price_is_listed": ["GET /prices/tea 200 4"],
    "member_is_admitted": ["GET /account/ann 200 ann"],
    "stranger_is_refused": ["GET /account/{id} 401"],
    "comment_is_accepted": ["POST /comments/ann 202"],
    "banned_user_is_refused": ["POST /comments/eve 403"],
    "checkout_works": ["POST /checkout/{id} 200 {id}"],
    "export_has_price": ["GET /export/tea 200 4"],
    "name_is_unique": ["POST /users/{id} 201", "POST /users/{id} 409", "DELETE /users/{id} 200"],
    "user_signs_up_afresh": ["DELETE /users/bob 200", "POST /users/bob 201"],
}
TESTS_OF_WORKER = {
    "job_is_done": ["POST /jobs/{id} 202", "POLL /jobs/{id} 200 done"],
    "report_is_served": ["GET /reports/{id} 200"],
}

# If this test is interrupted, its user stays, and it fails for good through no fault of the service.
UNTIDY_TEST = ["POST /users/carol 201", "GET /prices/tea 200 4", "DELETE /users/carol 200"]

Suite = dict[str, list[str]]


def draw_suite(rng: random.Random, needed: str, has_worker: bool, is_untidy: bool) -> Suite:
    choices = TESTS | TESTS_OF_WORKER if has_worker else TESTS
    size = rng.choices([1, 2, 3, 4, 8, 20], weights=[15, 30, 25, 18, 9, 3])[0]
    names = rng.choices(list(choices), k=size - 1)

    # An early test meets more faults, and a late one is easier to overlook.
    names.insert(rng.choice([0, rng.randint(0, len(names))]), needed)
    suite = {f"{name}_{number}": choices[name] for number, name in enumerate(names, 1)}
    if is_untidy:
        suite["user_signs_up"] = UNTIDY_TEST
    return suite

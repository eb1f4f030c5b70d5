"""Writes one twin into a folder: its service, its tests, its compose file, and the scenario shop.yaml."""

import json
import shutil
from pathlib import Path

from pairs import Pair

HERE = Path(__file__).resolve().parent

COMPOSE = """\
services:
  web:
    image: shop
    command: {command}
    environment:
{variables}
    volumes: ["./app:/app:ro", "./api:/api:ro", "state:/state"]
    ports: ["8080:8000"]
    restart: {restart}
    init: true
    depends_on: {{db: {{condition: service_healthy}}}}
  db:
    image: redis:7
    command: redis-server --appendonly yes --appendfsync always --protected-mode no --hz 1
    volumes: ["data:/data"]
    restart: always
    healthcheck: {{test: [CMD, redis-cli, ping], interval: 30s, start_period: 10s, start_interval: 1s}}
volumes:
  data:
  state:
"""

SCENARIO = """\
# {description}
name: shop
seed: {seed}
compose: compose.yaml
write_back: true
dependencies: [db]
images:
  redis: {{packages: [redis-server], workdir: /data}}
  shop: {image}
tests: {{service: web, command: {command}, within: {within}s}}
for: {seconds}s
steps:
{steps}
"""


def find_node() -> str:
    node = shutil.which("node")
    if node is None:
        raise SystemExit("error: node is missing; `.ci/nightly --setup judge` installs it")
    return str(Path(node).resolve())


def service_command(pair: Pair) -> list[str]:
    if pair.language == "node":
        return [find_node(), "/app/main.js"]
    return ["python3", "-S", "/app/shop_main.py"]


def tests_command(pair: Pair) -> list[str]:
    if pair.tool == "pytest":
        return ["python3", "-m", "pytest", "-p", "no:cacheprovider", "--tb=short", "/api/api_pytest.py"]
    if pair.tool == "node-test":
        junit = ["--test-reporter=junit", "--test-reporter-destination=/tmp/report.xml"]
        reporter = junit if pair.seed % 2 else ["--test-reporter=tap"]
        return [find_node(), "--test", "--test-isolation=none", *reporter, "/api/api.test.js"]
    return ["python3", "-S", "/api/api_runner.py", pair.tool]


def image(pair: Pair) -> dict[str, list[str]]:
    sources = {"packages": ["python3-pytest" if pair.tool == "pytest" else "python3"]}
    if pair.language == "node" or pair.tool == "node-test":
        sources["paths"] = [find_node()]
    return sources


def write_twin(pair: Pair, has_bug: bool, folder: Path) -> None:
    caches = shutil.ignore_patterns("__pycache__")
    shutil.copytree(HERE / pair.language, folder / "app", ignore=caches)
    shutil.copytree(HERE / "api", folder / "api", ignore=caches)
    cases = "".join(f"{name} {step}\n" for name, steps in pair.suite.items() for step in steps)
    (folder / "api/cases.txt").write_text(cases)

    variables = {"BUG": pair.bug.name if has_bug else "none"} | pair.variables
    restart = variables.pop("RESTART")
    compose = COMPOSE.format(
        command=json.dumps(service_command(pair)),
        variables="\n".join(f"      {name}: {json.dumps(value)}" for name, value in variables.items()),
        restart=restart,
    )
    (folder / "compose.yaml").write_text(compose)

    scenario = SCENARIO.format(
        description=pair.describe(),
        seed=pair.seed,
        image=json.dumps(image(pair)),
        command=json.dumps(tests_command(pair)),
        within=pair.within_seconds,
        seconds=pair.schedule.seconds,
        steps="\n".join(f"  - {step}" for step in pair.schedule.steps),
    )
    (folder / "shop.yaml").write_text(scenario)

"""A Prometheus that watches a cluster as docs/monitoring.md says, only more often; and its tool for rules and metrics."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml
from kit.cluster import free_ports
from kit.runner import Skipped
from kit.waiting import wait_for

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs" / "monitoring.md"
RULES = ROOT / "packaging" / "prometheus" / "halo.rules.yml"
SCRAPE_SECONDS = 2
START_SECONDS_MAX = 30
ANSWER_SECONDS_MAX = 10


def program(name: str) -> str:
    """Where one of Prometheus' programs lies; `./dev test` unpacks them."""
    found = shutil.which(name)
    if found is None:
        raise Skipped(f"there is no {name}; ./dev test brings it")
    return found


def promtool(*words: object, given: bytes | None = None) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run([program("promtool"), *map(str, words)], input=given, capture_output=True)


def read(url: str) -> bytes:
    with urllib.request.urlopen(url, timeout=ANSWER_SECONDS_MAX) as answer:
        return answer.read()


def listed() -> dict[str, tuple[str, set[str]]]:
    """Kind and labels of each metric, as the manual lists them."""
    rows = re.findall(r"^\| `(\w+)` \| (\w+) \| (.*?) \|", PAGE.read_text(), re.MULTILINE)
    return {name: (kind, set(re.findall(r"\w+", labels))) for name, kind, labels in rows}


def told(text: str) -> dict[str, tuple[str, set[str]]]:
    """The same as a process tells them."""
    found: dict[str, tuple[str, set[str]]] = {}
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            _, _, name, kind = line.split()
            found[name] = (kind, set())
        elif line and not line.startswith("#"):
            found[name][1].update(set(re.findall(r'(\w+)="', line)) - {"le", "quantile"})
    return found


class Prometheus:
    """Runs as long as its context."""

    def __init__(self, folder: Path, targets: Sequence[str]) -> None:
        self.folder = folder
        self.url = f"http://127.0.0.1:{free_ports(1)[0]}"
        example = re.search(r"^```yaml\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
        assert example, f"{PAGE} shows no configuration"
        settings = yaml.safe_load(example[1])
        settings["global"] |= {"scrape_interval": f"{SCRAPE_SECONDS}s", "evaluation_interval": f"{SCRAPE_SECONDS}s"}
        settings["scrape_configs"][0]["static_configs"][0]["targets"] = list(targets)
        self.settings = folder / "prometheus.yml"
        self.settings.write_text(yaml.safe_dump(settings))
        shutil.copyfile(RULES, folder / settings["rule_files"][0])

    def __enter__(self) -> Prometheus:
        flags = {"config.file": self.settings, "storage.tsdb.path": self.folder / "series", "web.listen-address": self.url[7:]}
        with (self.folder / "prometheus.log").open("wb") as log:
            command = [program("prometheus"), *(f"--{name}={value}" for name, value in flags.items())]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder)
        try:
            wait_for(self.ready, START_SECONDS_MAX, "Prometheus to start")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.process.wait()

    def ready(self) -> bool:
        try:
            return bool(read(f"{self.url}/-/ready"))
        except urllib.error.URLError:
            return False

    def ask(self, query: str) -> list[dict[str, Any]]:
        """The series of a query now. A wrong one raises."""
        said = json.loads(read(f"{self.url}/api/v1/query?{urllib.parse.urlencode({'query': query})}"))
        assert said["status"] == "success", f"{query}: {said}"
        return said["data"]["result"]

    def alerts(self) -> dict[str, dict[str, Any]]:
        """What is wrong at this moment, however long: alerts that wait and alerts that fire, by name."""
        said = json.loads(read(f"{self.url}/api/v1/alerts"))
        return {alert["labels"]["alertname"]: alert for alert in said["data"]["alerts"]}

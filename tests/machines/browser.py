"""A VM's screen in a real browser."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from kit.results import skip_part
from ssh import Guest

WEB = Path(__file__).resolve().parents[2] / "console/web"
CHROMIUM = shutil.which(os.environ.get("HALO_TEST_CHROMIUM", "chromium"))
SECONDS_MAX = 300


def available() -> bool:
    if CHROMIUM and shutil.which("node") and (WEB / "node_modules/playwright-core").exists():
        return True
    skip_part("VNC", "Chromium, Node or the packages of console/web are missing (./dev test installs them)")
    return False


def attempt(url: str, text: str) -> subprocess.CompletedProcess[str]:
    """Opens a console URL, and types the text and Enter. If the page does not connect, standard error has its message."""
    request = json.dumps({"executablePath": CHROMIUM, "url": url, "text": text})
    return subprocess.run(["node", WEB / "e2e/type-into-screen.mjs"], input=request, capture_output=True, text=True, timeout=SECONDS_MAX)


def type_into(guest: Guest, url: str) -> None:
    """Types a line, which must reach the guest's second terminal. The first has a login."""
    guest.run("chvt 2; (setsid cat > /tmp/typed 2> /dev/null <&3 &) 3< /dev/tty2")
    done = attempt(url, "halo 42")
    assert done.returncode == 0, done.stderr
    # A slow guest may repeat a key.
    guest.wait("grep -E 'h+a+l+o+ +4+2' /tmp/typed")

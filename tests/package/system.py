"""A copy of this computer's system in which `systemctl` only notes what it is asked: a case sees what the scripts of a package wanted."""

from __future__ import annotations

from pathlib import Path

from kit import system

SYSTEMCTL = Path(__file__).resolve().parent / "inside" / "systemctl"
#: Where it notes them.
CALLS = "/run/systemctl-calls"
#: What `systemctl enable halo` makes.
ENABLED = "/etc/systemd/system/multi-user.target.wants/{}.service"
UNITS = "/usr/lib/systemd/system"


class System(system.System):
    """One copy; gone at the end of its `with`."""

    def __enter__(self) -> System:
        # Packages ask for nothing where systemd does not run.
        self.must("mkdir", "-p", "/run/systemd/system", "/run/lock")
        self.stand_in(SYSTEMCTL, "/usr/bin")
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def calls(self) -> list[str]:
        """What `systemctl` was asked since the last look, but for reading unit files again."""
        calls = self.path(CALLS)
        asked = calls.read_text().splitlines() if calls.exists() else []
        calls.unlink(missing_ok=True)
        return [call for call in asked if "daemon-reload" not in call]

    def enable(self, service: str) -> None:
        """Does what `systemctl enable` does."""
        link = self.path(ENABLED.format(service))
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(f"{UNITS}/{service}.service")

    def check_unit(self, service: str) -> None:
        """Fails when systemd has anything to say about a unit: it only warns of keys that it does not know."""
        said = self.run("systemd-analyze", "verify", f"{UNITS}/{service}.service")
        assert not (said.stdout + said.stderr).strip(), f"{service}.service: {said}"

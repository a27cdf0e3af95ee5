"""What each release had, as files named `RELEASE-…`, and the code that records and compares them; see CONTRIBUTING.md."""

from pathlib import Path

FOLDER = Path(__file__).parent


def releases() -> list[str]:
    """Every release that has a file here, the oldest first."""
    names = {file.name.split("-")[0] for file in FOLDER.glob("[0-9]*-*")}
    return sorted(names, key=lambda name: [int(number) for number in name.split(".")])


def listed(release: str, name: str) -> str:
    return (FOLDER / f"{release}-{name}.txt").read_text()

"""Backups through Swift backends: rclone, read back over S3; duplicity."""

import shutil

from kit import clients
from kit.results import skip_part
from kit.tree import assert_same, build, digest

TIMEOUT = 1800


def run(world):
    source = world.folder / "source"
    build(source, world.files, 8 << 20)
    want = digest(source)
    rclone(world, source, want)
    if shutil.which("duplicity"):
        duplicity(world, source, want)
    else:
        skip_part("duplicity", "not installed")


def rclone(world, source, want):
    """Copied in by the Swift backend, checked by it, read back by the S3 backend."""
    env = {
        **world.cluster.environment(),
        "RCLONE_CONFIG_HS_TYPE": "swift",
        "RCLONE_CONFIG_HS_USER": world.env["ST_USER"],
        "RCLONE_CONFIG_HS_KEY": world.env["ST_KEY"],
        "RCLONE_CONFIG_HS_AUTH": world.env["ST_AUTH"],
        "RCLONE_CONFIG_H3_TYPE": "s3",
        "RCLONE_CONFIG_H3_PROVIDER": "Other",
        "RCLONE_CONFIG_H3_ENV_AUTH": "true",
        "RCLONE_CONFIG_H3_REGION": world.s3["region"],
        "RCLONE_CONFIG_H3_ENDPOINT": world.s3["endpoint"],
    }
    clients.run(["rclone", "copy", str(source), "hs:rclone-backup/tree"], env, TIMEOUT)
    clients.run(["rclone", "check", str(source), "hs:rclone-backup/tree"], env, TIMEOUT)
    back = world.folder / "rclone-back"
    clients.run(["rclone", "copy", "h3:rclone-backup/tree", str(back)], env, TIMEOUT)
    assert_same(want, back, "rclone, in over Swift and out over S3")
    clients.run(["rclone", "purge", "hs:rclone-backup"], env, TIMEOUT)


def duplicity(world, source, want):
    env = {
        **world.env,
        "SWIFT_USERNAME": world.env["ST_USER"],
        "SWIFT_PASSWORD": world.env["ST_KEY"],
        "SWIFT_AUTHURL": world.env["ST_AUTH"],
        "SWIFT_AUTHVERSION": "1",
        "PASSPHRASE": clients.PASSWORD,
        "HOME": str(world.folder),
        "PYTHONPATH": swiftclient_path(),
    }
    cache = ["--archive-dir", str(world.folder / "duplicity-cache")]
    clients.run(["duplicity", "full", *cache, str(source), "swift://duplicity-backup"], env, TIMEOUT)
    back = world.folder / "duplicity-back"
    clients.run(["duplicity", "restore", *cache, "swift://duplicity-backup", str(back)], env, TIMEOUT)
    assert_same(want, back, "duplicity")


def swiftclient_path():
    """duplicity runs under the system's Python, which has no swiftclient of its own."""
    import swiftclient

    return str(__import__("pathlib").Path(swiftclient.__file__).parent.parent)

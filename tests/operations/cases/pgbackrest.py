"""docs/backups.md: pgBackRest restores a database, with the rows that only the archived WAL holds."""

import shutil
import sys
from pathlib import Path

import backups
from kit.runner import Figures, Skipped, World
from reader import Reader

#: Where `./dev test --full` unpacks Debian's packages of PostgreSQL and pgBackRest.
UNPACKED = Path(sys.prefix, "postgresql")
ROWS = 1001


def install(reader: Reader) -> None:
    """Copies the programs into the reader's folder, because an ordinary user cannot reach root's."""
    copy = reader.folder / "postgresql"
    shutil.copytree(UNPACKED, copy, symlinks=True, ignore=shutil.ignore_patterns("bitcode", "doc", "locale", "man"))
    (server,) = copy.glob("usr/lib/postgresql/*/bin")
    reader.environment["PATH"] = f"{server}:{copy / 'usr/bin'}:{reader.environment['PATH']}"


def run(world: World) -> Figures:
    if not (UNPACKED / "usr/bin/pgbackrest").exists():
        raise Skipped("PostgreSQL and pgBackRest are not unpacked; see ./dev test --full")
    reader = backups.reader_of(world, "rclone")
    install(reader)
    reader.give_up_root()
    with backups.practice_cluster(reader), reader.finally_running("pg_ctl -D db -m immediate stop || pg_ctl -D db.lost -m immediate stop"):
        reader.follow("pgBackRest")
        assert (reader.folder / "db" / "backup_label.old").exists(), "the database was not restored from a backup"
        stored = reader.s3("backup.env").list_objects_v2(Bucket="postgres")["Contents"]
        assert {entry["Key"].split("/")[0] for entry in stored} == {"archive", "backup"}, stored
        read = reader.run(""". ./backup.env; pg_ctl -s -D db -l postgres.log start; psql -h "$PWD" postgres -Atc 'TABLE orders ORDER BY id'""")
        assert read.stdout.split() == [str(row) for row in range(1, ROWS + 1)], read.stdout[-200:] + read.stderr
    return {"rows restored": ROWS}

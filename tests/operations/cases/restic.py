"""docs/backups.md: restic restores every file from its repository in Halo, and pruning deletes objects."""

import backups
from kit import tree
from kit.runner import Figures, World
from reader import Reader

PRUNE = """
. ./backup.env
rm "files/more files/large"
restic --cacert "$CA" backup files
restic --cacert "$CA" forget --keep-last 1 --prune
restic --cacert "$CA" check --read-data
"""


def stored_bytes(reader: Reader) -> int:
    return sum(entry["Size"] for entry in reader.s3("backup.env").list_objects_v2(Bucket="restic")["Contents"])


def run(world: World) -> Figures:
    reader = backups.reader_of(world, "restic")
    with backups.practice_cluster(reader):
        files = backups.more_files(reader)
        reader.follow("restic")
        tree.assert_same(files, reader.folder / "from-restic" / "files", "restic's restore")
        assert stored_bytes(reader) > backups.LARGE_BYTES, "the repository is not in Halo"
        # The page's only snapshot leaves nothing to prune.
        pruned = reader.run(PRUNE)
        assert pruned.returncode == 0, pruned.stdout + pruned.stderr
        assert stored_bytes(reader) < backups.LARGE_BYTES, "pruning deleted nothing"
    return {"files restored": len(files)}

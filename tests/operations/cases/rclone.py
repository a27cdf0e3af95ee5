"""docs/backups.md: rclone restores a deleted file from its old version, and the clean-up leaves only current versions."""

import backups
from kit import tree
from kit.runner import Figures, World


def run(world: World) -> Figures:
    reader = backups.reader_of(world, "rclone")
    with backups.practice_cluster(reader):
        files = backups.more_files(reader)
        reader.follow("rclone")
        tree.assert_same(files, reader.folder / "from-rclone", "rclone's restore")
        current = tree.digest(reader.folder / "files")
        assert len(current) < len(files), "the page deleted no file"
        left = reader.s3("backup.env").list_object_versions(Bucket="files")
        assert sorted(version["Key"] for version in left["Versions"]) == sorted(current), left["Versions"]
        assert not left.get("DeleteMarkers"), left["DeleteMarkers"]
    return {"files restored": len(files)}

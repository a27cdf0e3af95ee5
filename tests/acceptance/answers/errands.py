"""What the clients are asked to do while they are recorded: each kind of request once or so, and what they meet when it fails."""

from __future__ import annotations

import shutil
from collections.abc import Callable

from answers.bodies import filler
from answers.desk import Desk
from answers.errands_aws import access, ec2, protection
from answers.errands_cloud import actions, networks, volumes
from answers.errands_openstack import openstack, scripts, swift, visitors
from answers.errands_s3 import browsers, programs, settings, uploads
from answers.errands_services import expiry_and_quotas, images, servers


def aws(desk: Desk) -> None:
    """The commands of every day, and those of single requests."""
    desk.lines(
        "aws",
        """
        s3 ls
        s3 mb s3://photos
        s3 cp small.txt s3://photos/small.txt
        s3 cp parts.bin s3://photos/parts.bin
        s3 ls s3://photos/
        s3 ls s3://absent
        s3 cp s3://photos/parts.bin again.bin
        s3 cp s3://photos/absent again.txt
        s3 cp small.txt s3://absent/small.txt
        s3 cp s3://photos/small.txt s3://photos/copy.txt
        s3 mv s3://photos/copy.txt s3://photos/moved.txt
        s3 rb s3://photos
        s3api head-bucket --bucket photos
        s3api head-bucket --bucket absent
        s3api create-bucket --bucket photos
        s3api get-bucket-location --bucket photos
        s3api put-bucket-versioning --bucket photos --versioning-configuration Status=Enabled
        s3api get-bucket-versioning --bucket photos
        s3api put-object --bucket photos --key small.txt --body large.txt --metadata colour=blue --content-type text/plain
        s3api delete-object --bucket photos --key small.txt
        s3api get-object --bucket photos --key small.txt again.txt
        s3api list-object-versions --bucket photos
        s3api list-objects --bucket photos --max-keys 1
        s3api list-objects-v2 --bucket photos --delimiter / --prefix m --fetch-owner
        s3api put-object-tagging --bucket photos --key moved.txt --tagging TagSet=[{Key=colour,Value=blue}]
        s3api get-object-tagging --bucket photos --key moved.txt
        s3api delete-object-tagging --bucket photos --key moved.txt
        s3api put-bucket-tagging --bucket photos --tagging TagSet=[{Key=colour,Value=blue}]
        s3api get-bucket-tagging --bucket photos
        s3api delete-bucket-tagging --bucket photos
        s3api get-bucket-tagging --bucket photos
        s3api get-bucket-acl --bucket photos
        s3api get-object-acl --bucket photos --key moved.txt
        s3api put-bucket-acl --bucket photos --acl public-read
        s3api put-bucket-cors --bucket photos --cors-configuration CORSRules=[{AllowedMethods=[GET],AllowedOrigins=[*]}]
        s3api get-bucket-cors --bucket photos
        s3api delete-bucket-cors --bucket photos
        s3api get-bucket-cors --bucket photos
        s3api get-bucket-policy --bucket photos
        s3api get-bucket-policy-status --bucket photos
        s3api get-bucket-encryption --bucket photos
        s3api get-bucket-lifecycle-configuration --bucket photos
        s3api get-object-lock-configuration --bucket photos
        s3api get-bucket-website --bucket photos
        s3api get-bucket-notification-configuration --bucket photos
        s3api get-bucket-ownership-controls --bucket photos
        s3api get-public-access-block --bucket photos
        s3api get-object-attributes --bucket photos --key parts.bin --object-attributes ETag ObjectSize ObjectParts Checksum
        s3api head-object --bucket photos --key parts.bin --part-number 1
        s3api head-object --bucket photos --key parts.bin --checksum-mode ENABLED
        s3api list-buckets --max-buckets 1
        """,
    )
    desk.run("aws", "s3", "ls", env={"AWS_ACCESS_KEY_ID": "UNKNOWN"})
    desk.run("aws", "s3", "ls", env={"AWS_SECRET_ACCESS_KEY": "wrong"})


def s3cmd(desk: Desk) -> None:
    """Its own ways to ask for what others ask too."""
    host = desk.recording.shown["s3"]
    (desk.folder / ".s3cfg").write_text(
        f"[default]\naccess_key = {desk.s3['access_key']}\nsecret_key = {desk.s3['secret_key']}\n"
        f"host_base = {host}\nhost_bucket = {host}\nuse_https = False\n"
    )
    desk.lines(
        "s3cmd",
        """
        mb s3://albums
        put small.txt s3://albums/small.txt
        put --multipart-chunk-size-mb=5 parts.bin s3://albums/parts.bin
        ls -l s3://albums
        info s3://albums
        info s3://albums/small.txt
        cp s3://albums/small.txt s3://albums/copy.txt
        modify --add-header=Cache-Control:no-cache s3://albums/copy.txt
        setacl --acl-public s3://albums/copy.txt
        get --force s3://albums/small.txt again.txt
        multipart s3://albums
        del --recursive --force s3://albums
        rb s3://albums
        """,
    )


def rclone(desk: Desk) -> None:
    """The same commands over S3 and over Swift."""
    tree = desk.folder / "tree"
    tree.mkdir()
    shutil.copy2(desk.folder / "small.txt", tree)
    s3 = {"RCLONE_CONFIG_H_TYPE": "s3", "RCLONE_CONFIG_H_PROVIDER": "Other", "RCLONE_CONFIG_H_ENV_AUTH": "true"}
    s3 |= {"RCLONE_CONFIG_H_ENDPOINT": desk.urls["s3"], "RCLONE_S3_LIST_VERSION": "2"}
    swift = {"RCLONE_CONFIG_H_TYPE": "swift", "RCLONE_CONFIG_H_ENV_AUTH": "true"}
    for backend, bucket in ((s3, "mirror"), (swift, "mirrored")):
        desk.run("rclone", "sync", "tree", f"h:{bucket}/tree", env=backend)
        desk.run("rclone", "check", "tree", f"h:{bucket}/tree", env=backend)
        desk.run("rclone", "rcat", f"h:{bucket}/piped", stdin=filler(200), env=backend)
        desk.run("rclone", "cat", "--offset", "5", "--count", "9", f"h:{bucket}/piped", env=backend)
        desk.run("rclone", "moveto", f"h:{bucket}/piped", f"h:{bucket}/moved", env=backend)
        desk.run("rclone", "touch", "-t", "2020-01-02T03:04:05", f"h:{bucket}/moved", env=backend)
        desk.run("rclone", "about", "h:", env=backend)
        desk.run("rclone", "purge", f"h:{bucket}", env=backend)


def restic(desk: Desk) -> None:
    """A backup, over S3 and over Swift."""
    for repository in (f"s3:{desk.urls['s3']}/backup/restic", "swift:backups:/restic"):
        for words in ("init", "backup small.txt", "snapshots"):
            desk.run("restic", "--no-cache", "-r", repository, *words.split())


ALL: tuple[Callable[[Desk], None], ...] = (
    aws,
    programs,
    uploads,
    browsers,
    settings,
    s3cmd,
    rclone,
    restic,
    swift,
    scripts,
    visitors,
    openstack,
    images,
    servers,
    protection,
    access,
    networks,
    volumes,
    actions,
    ec2,
    expiry_and_quotas,
)

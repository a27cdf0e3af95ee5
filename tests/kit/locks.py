"""What the cases of object lock and lifecycle ask of a boto3 client."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from botocore.exceptions import ClientError


def refused(code: str, call: Callable[..., object], **arguments: object) -> str:
    """Makes a call that must fail with this code; returns the message."""
    try:
        call(**arguments)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error
        return error.response["Error"]["Message"]
    raise AssertionError(f"{call.__name__} succeeded, expected {code}")


def retain_for_a_day(s3: Any, bucket: str) -> None:
    """Gives a versioned bucket a default retention in compliance mode."""
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})


def expire_after(s3: Any, bucket: str, days: int) -> None:
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": days}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})


def versions(s3: Any, bucket: str, kind: str = "Versions") -> list[dict[str, str]]:
    """The key and id of all `Versions` or `DeleteMarkers`."""
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
    return [{"Key": row["Key"], "VersionId": row["VersionId"]} for page in pages for row in page.get(kind, [])]

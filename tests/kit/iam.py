"""Accounts, IAM users, sessions and policy documents, through boto3."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import boto3
from botocore.config import Config

from kit.cluster import ONCE, Cluster

Statement = dict[str, Any]


def allow(action: str | list[str], resource: str | list[str] | None = None, **more: object) -> Statement:
    return {"Effect": "Allow", "Action": action, **({"Resource": resource} if resource else {}), **more}


def deny(action: str | list[str], resource: str | list[str] | None = None, **more: object) -> Statement:
    return allow(action, resource, **more) | {"Effect": "Deny"}


def policy(*statements: Statement) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


@dataclass
class Key:
    """An access key; with a token, a session."""

    cluster: Cluster
    access: str
    secret: str = field(repr=False)
    token: str | None = field(default=None, repr=False)

    @classmethod
    def of(cls, cluster: Cluster, issued: Mapping[str, str]) -> Key:
        """From IAM's `AccessKey` or STS's `Credentials`."""
        return cls(cluster, issued["AccessKeyId"], issued["SecretAccessKey"], issued.get("SessionToken"))

    def client(self, service: str, endpoint: str | None = None, **config: Any) -> Any:
        """A client for `s3`, `iam` or `sts` that does not retry."""
        return boto3.client(
            service,
            endpoint_url=endpoint or self.cluster.s3["endpoint"],
            aws_access_key_id=self.access,
            aws_secret_access_key=self.secret,
            aws_session_token=self.token,
            region_name=self.cluster.s3["region"],
            config=Config(signature_version="s3v4" if service == "s3" else None, s3={"addressing_style": "path"}, retries=ONCE, **config),
        )

    def variables(self) -> dict[str, str]:
        session = {"AWS_SESSION_TOKEN": self.token} if self.token else {}
        return {"AWS_ACCESS_KEY_ID": self.access, "AWS_SECRET_ACCESS_KEY": self.secret, **session}


class Account:
    """A new project with a root key, and that key's clients."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.id: str = cluster.admin("project", "create", name)["id"]
        key = cluster.admin("key", "create", "--project", self.id, "--root")
        self.number: str = key["account"]
        self.root = Key(cluster, key["access_key"], key["secret_key"])
        self.s3, self.iam = self.root.client("s3"), self.root.client("iam")

    def arn(self, resource: str) -> str:
        return f"arn:aws:iam::{self.number}:{resource}"

    def key(self, *options: str) -> Key:
        """Creates a plain key with options of `halo admin key create`."""
        key = self.cluster.admin("key", "create", "--project", self.id, *options)
        return Key(self.cluster, key["access_key"], key["secret_key"])

    def user(self, name: str, *statements: Statement) -> Key:
        """Creates a user whose inline policy has the same name."""
        self.iam.create_user(UserName=name)
        if statements:
            self.iam.put_user_policy(UserName=name, PolicyName=name, PolicyDocument=policy(*statements))
        return Key.of(self.cluster, self.iam.create_access_key(UserName=name)["AccessKey"])

    def role(self, name: str, trust: Statement, *statements: Statement) -> str:
        """Creates a role whose inline policy has the same name; returns its ARN."""
        role = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=policy(trust))["Role"]
        if statements:
            self.iam.put_role_policy(RoleName=name, PolicyName=name, PolicyDocument=policy(*statements))
        return role["Arn"]

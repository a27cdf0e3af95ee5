"""`halo admin access` agrees with real requests, finds what is public, and ends a lockout."""

from kit.iam import Account, allow, deny, policy
from kit.locks import refused
from kit.waiting import wait_for

BUCKET = "reports"
OBJECTS = f"arn:aws:s3:::{BUCKET}/"


def run(world):
    with world.cluster("access") as cluster:

        def access(*words, code=0):
            done = cluster.run("admin", "access", *words, *cluster.place)
            assert done.returncode == code, done
            return done.stdout

        owner, guest = Account(cluster, "owner"), Account(cluster, "guest")
        owner.s3.create_bucket(Bucket=BUCKET, ObjectOwnership="ObjectWriter")
        assert access("public") == "nothing is public\n"

        key = owner.user("app", allow("s3:PutObject", OBJECTS + "${aws:username}/*", Sid="Home"))
        app = key.client("s3")
        app.put_object(Bucket=BUCKET, Key="app/1")
        for name in (key.access, owner.arn("user/app")):
            assert '"Sid": "Home"' in access("explain", name, "s3:PutObject", f"{BUCKET}/app/1")
        refused("AccessDenied", app.put_object, Bucket=BUCKET, Key="other/1")
        assert "no identity policy" in access("explain", key.access, "s3:PutObject", OBJECTS + "other/1", code=1)

        leaked = owner.user("leaked", allow("s3:*", "*"))
        cluster.admin("key", "revoke", leaked.access)
        refused("InvalidAccessKeyId", leaked.client("s3").list_buckets)
        keys = cluster.run("admin", "key", "list", *cluster.place).stdout
        assert "user's roles" in keys, "the first key acts as root, so it must not be listed as plain"

        trust = allow("sts:AssumeRole", Principal={"AWS": guest.number}, Condition={"StringEquals": {"sts:ExternalId": "42"}})
        job = guest.user("job", allow("sts:AssumeRole", "*"))
        assume = "explain", job.access, "sts:AssumeRole", owner.role("reader", trust)
        assert "sts:ExternalId had no value" in access(*assume, code=1)
        explanation = access(*assume, "--context", "sts:ExternalId=42")
        assert "trust policy" in explanation

        for name in ("a\x1b[2J", "b"):
            owner.s3.put_object(Bucket=BUCKET, Key=name, ACL="public-read")
        owner.s3.put_bucket_acl(Bucket=BUCKET, ACL="public-read-write")
        owner.s3.put_bucket_policy(Bucket=BUCKET, Policy=policy(allow("s3:GetObject", OBJECTS + "open/*", Principal="*")))
        [found] = cluster.admin("access", "public")["buckets"]
        assert [(grant["via"], grant["write"]) for grant in found["grants"]] == [("policy", False), ("acl", True)]
        assert len(found["objects"]) == 2 and not found["more_objects"]
        table = access("public", "--objects", 1)
        assert "open/*" in table and "--objects" in table and "\x1b" not in table, table

        lockout = policy(deny("s3:*", "*", Principal="*"))
        owner.s3.put_bucket_policy(Bucket=BUCKET, Policy=lockout)
        refused("AccessDenied", app.put_object, Bucket=BUCKET, Key="app/2")
        assert access("remove-policy", BUCKET).strip() == lockout
        app.put_object(Bucket=BUCKET, Key="app/2")
        wait_for(lambda: BUCKET in str(cluster.admin("audit", "--action", "remove-policy")), 60, "the audit line")
    return {}

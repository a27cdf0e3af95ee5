"""S3 keys with an expiry, which releases 0.1 and 0.2 would accept forever if they could find them."""

from kit.cluster import SEPARATE, Cluster
from kit.load import Load
from kit.locks import refused
from kit.runner import Figures, OwnClusters, Skipped

from cases.upgrades import LOAD_SECONDS, restart
from cases.versions import Release, with_each


def downgrade(world: OwnClusters) -> Figures:
    """An earlier release refuses a key that has an expiry and creates none; after the next upgrade the key works again."""
    figures = with_each(world, there_and_back)
    if not figures:
        raise Skipped("it needs release 0.1 or 0.2 (`cargo xtask faults --full` builds them, --previous names one)")
    return figures


def there_and_back(world: OwnClusters, release: Release) -> Figures:
    if release.name not in ("0.1", "0.2"):
        return {}
    # Release 0.1 has a separate proxy by default, and no option for it.
    with world.cluster(f"keys-{release.name}", halo=release.halo, extra=() if release.name == "0.1" else SEPARATE) as cluster:
        with Load(cluster, world.folder / f"load-{release.name}") as load:
            load.run(LOAD_SECONDS)
        restart(cluster, str(world.halo))
        lasting = create(cluster, "--name", "lasting")
        expiring = create(cluster, "--name", "expiring", "--expires", "1d")
        cluster.boto_of(expiring).list_buckets()
        keys = cluster.admin("key", "list")["keys"]
        assert [key["description"] for key in keys if key["expires_ms"]] == ["expiring"], keys

        restart(cluster, str(release.halo))
        cluster.boto_of(lasting).list_buckets()
        refused("InvalidAccessKeyId", cluster.boto_of(expiring).list_buckets)
        cluster.halo = str(world.halo)
        said = cluster.admin_refused("key", "create", "--expires", "1d")
        assert "upgrade it first" in said, said

        restart(cluster, str(world.halo))
        cluster.boto_of(expiring).list_buckets()
        assert cluster.admin("key", "list")["keys"] == keys, "the refused command left a key behind"
    return {"the refusal": said.strip()}


def create(cluster: Cluster, *options: str) -> dict[str, str]:
    key = cluster.admin("key", "create", *options)
    return {"access": key["access_key"], "secret": key["secret_key"]}

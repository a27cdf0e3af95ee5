"""barman-cloud backs up and restores PostgreSQL with SSE-S3 while a node is down."""

from kit.runner import Figures, OwnClusters, Skipped
from reader import Reader, need

from cases import pgbackrest

BEFORE = """
initdb --auth=peer db
cat >> db/postgresql.conf <<EOF
listen_addresses=''
unix_socket_directories='$PWD'
archive_mode=on
archive_command='barman-cloud-wal-archive --gzip --encryption AES256 $CLOUD %p'
EOF
pg_ctl -s -D db -l postgres.log start
psql postgres -c 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id'
"""
BACKUP = """
barman-cloud-backup --immediate-checkpoint --encryption AES256 $CLOUD
psql postgres -c 'INSERT INTO orders VALUES (1001)'
pg_ctl -s -D db stop
rm -r db
"""
RESTORE = """
install -d -m 700 db
barman-cloud-restore $CLOUD "$(barman-cloud-backup-list --format json $CLOUD | jq -r '.backups_list[0].backup_id')" db
touch db/recovery.signal
echo "restore_command='barman-cloud-wal-restore $CLOUD %f %p'" >> db/postgresql.conf
pg_ctl -s -D db -l postgres.log start
psql postgres -qc 'DO $$ BEGIN WHILE pg_is_in_recovery() LOOP PERFORM pg_sleep(0.1); END LOOP; END $$'
test "$(psql postgres -Atc 'SELECT count(DISTINCT id) FROM orders')" = 1001
"""


def run(world: OwnClusters) -> Figures:
    need("jq", "barman-cloud-backup")
    if not pgbackrest.UNPACKED.exists():
        raise Skipped("PostgreSQL is not unpacked; see ./dev test --full")
    reader = Reader(world, "backups.md")
    pgbackrest.install(reader)
    reader.give_up_root()

    def must(script: str) -> None:
        done = reader.run(script)
        assert done.returncode == 0, done.stdout + done.stderr

    with world.cluster("barman", nodes=5) as cluster, reader.finally_running("pg_ctl -D db -m immediate stop"):
        reader.environment |= {name: value for name, value in cluster.environment().items() if name.startswith("AWS_")}
        reader.environment |= {"PGHOST": str(world.folder), "CLOUD": f"--endpoint-url {cluster.s3['endpoint']} s3://barman main"}
        s3 = cluster.boto()
        s3.create_bucket(Bucket="barman")
        must(BEFORE)
        cluster.kill(3)
        must(BACKUP)
        must(RESTORE)
        keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket="barman")["Contents"]]
        assert {s3.head_object(Bucket="barman", Key=key).get("ServerSideEncryption") for key in keys} == {"AES256"}
    return {"encrypted objects": len(keys)}

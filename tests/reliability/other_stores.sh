#!/bin/sh
# Runs a command beside MinIO and SeaweedFS, in a network namespace of their own, and stops them when it ends. Needs root.
#
#   other_stores.sh FOLDER COMMAND...
#
#   store                   URL                       data
#   MinIO, one process      http://127.0.0.1:19000    FOLDER/minio-1
#   MinIO, four processes   http://127.0.0.1:19001    FOLDER/minio-4
#   SeaweedFS               http://127.0.0.1:8333     FOLDER/seaweedfs
#
# The command gets their key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. FOLDER must be new, and is removed at the end.
set -eu

fail() { echo "$1" >&2; exit 2; }

if [ $$ != 1 ]; then
    [ $# -ge 2 ] || fail "usage: $0 FOLDER COMMAND..."
    for program in minio weed ip curl; do
        command -v $program >/dev/null || fail "$program is not in PATH: see docs/benchmark-results.md"
    done
    mkdir "$1"
    folder=$(realpath "$1")
    shift
    trap 'rm -rf "$folder"' EXIT
    trap 'exit 130' INT TERM
    unshare --net --pid --mount-proc --kill-child "$0" "$folder" "$@"
    exit
fi

folder=$1
shift
# In a container, MinIO refuses loopback addresses for its other processes.
address=192.0.2.1
ip link set lo up
ip link add stores type veth peer name stores-peer
ip address add $address/24 dev stores
ip link set stores up
ip link set stores-peer up

AWS_ACCESS_KEY_ID=benchmark
AWS_SECRET_ACCESS_KEY=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY

# The benchmark finds a store's processes by their executable, so each MinIO gets a copy.
start_minio() (
    cd "$folder/$1"
    shift
    export MINIO_ROOT_USER="$AWS_ACCESS_KEY_ID" MINIO_ROOT_PASSWORD="$AWS_SECRET_ACCESS_KEY"
    export MINIO_CI_CD=1 MINIO_UPDATE=off MINIO_BROWSER=off
    ./minio server --quiet "$@" >>log 2>&1 &
)
for name in minio-1 minio-4; do
    mkdir "$folder/$name"
    cp "$(command -v minio)" "$folder/$name/minio"
done
start_minio minio-1 --address 127.0.0.1:19000 "$folder/minio-1/{1...4}"
for number in 1 2 3 4; do
    start_minio minio-4 --address ":1900$number" "http://$address:19001$folder/minio-4/1" "http://$address:19002$folder/minio-4/2" \
        "http://$address:19003$folder/minio-4/3" "http://$address:19004$folder/minio-4/4"
done

start_weed() (
    role=$1
    shift
    cd "$folder/seaweedfs"
    weed "$role" -ip=127.0.0.1 -ip.bind=127.0.0.1 "$@" >>log 2>&1 &
)
for name in master filer 1 2 3; do mkdir -p "$folder/seaweedfs/$name"; done
cat >"$folder/seaweedfs/s3.json" <<END
{"identities": [{"name": "benchmark", "actions": ["Admin", "Read", "Write", "List", "Tagging"],
  "credentials": [{"accessKey": "$AWS_ACCESS_KEY_ID", "secretKey": "$AWS_SECRET_ACCESS_KEY"}]}]}
END
start_weed master -mdir=master -defaultReplication=002 -volumeSizeLimitMB=1024 -telemetry=false
for number in 1 2 3; do
    start_weed volume -port=$((8084 + number)) -dir=$number -max=200 -mserver=127.0.0.1:9333
done
# Without the gRPC port, the master can redirect the filer to itself in a loop that takes two cores.
start_weed filer -master=127.0.0.1:9333.19333 -defaultStoreDir=filer -s3 -s3.config=s3.json

for ready in 19000/minio/health/cluster 19001/minio/health/cluster 8333/healthz; do
    curl --noproxy '*' --silent --fail --output /dev/null --retry 90 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$ready" ||
        fail "the store on port ${ready%%/*} did not start: $(tail -n 5 "$folder"/*/log)"
done
"$@"

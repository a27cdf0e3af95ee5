#!/bin/sh
# Runs OpenStack Swift's own functional tests against a cluster of this machine and compares the outcome with the list of
# expected differences:
#
#   tests/conformance/run_swift_functional.sh HALO SWIFT_CHECKOUT PYTHON [pytest options]
#
# HALO is the executable, SWIFT_CHECKOUT a checkout of openstack/swift, PYTHON an interpreter that has its requirements,
# pytest, boto, python-swiftclient, python-keystoneclient and awscrt. With UPDATE=1 the list is written anew; KEEP names a folder for the outcomes.
set -eu
halo=$1 checkout=$2 python=$3
shift 3
[ -z "${KEEP:-}" ] || mkdir -p "$KEEP"
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap '"$halo" down --data "$work/data" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

cat >"$work/users" <<'USERS'
test tester testing .admin
test2 tester2 testing2 .admin
test tester3 testing3
test5 tester5 testing5 service
test tester6 testing6 .reseller_reader
admin admin admin .admin .reseller_admin
USERS
chmod 600 "$work/users"
# The suite signs half of its S3 requests by version 2, and expects a second CreateBucket to be refused, as everywhere but in
# us-east-1.
HALO_PROXY__SWIFT__V1_USERS_FILE="$work/users" HALO_PROXY__SIGV2=true HALO_PROXY__SWIFT__DOMAINS='["swift.test"]' \
    "$halo" up --detach --json --nodes 1 --port-base 0 --region halo-1 --data "$work/data" >"$work/up.json"
endpoint=$("$python" -c "import json,sys; print(json.load(open(sys.argv[1]))['swift']['endpoint'])" "$work/up.json")

cat >"$work/test.conf" <<CONF
[func_test]
auth_uri = $endpoint/auth/v1.0
auth_version = 1
account = test
username = tester
password = testing
account2 = test2
username2 = tester2
password2 = testing2
username3 = tester3
password3 = testing3
account5 = test5
username5 = tester5
password5 = testing5
account6 = admin
username6 = admin
password6 = admin
collate = C
storage_domain = swift.test
CONF
"$halo" admin policy create second --copies 1 --data "$work/data" >"$work/policy.log"
"$python" "$here/swift_users.py" s3 "$halo" "$work/data" <"$work/up.json" >>"$work/test.conf"
"$python" "$here/swift_users.py" keystone "$halo" "$work/data" <"$work/up.json" >"$work/keystone.conf"

# run CONFIGURATION OUTCOMES [pytest options]
run() {
    conf=$1 told=$2
    shift 2
    (cd "$checkout" && HALO_OUTCOMES="$told" PYTHONPATH="$here:$checkout" SWIFT_TEST_CONFIG_FILE="$conf" \
        "$python" -m pytest -q -p outcomes -p no:cacheprovider -W ignore --no-header --no-summary \
        -o python_files="test_*.py tests.py" "$@" >>"$work/pytest.log" 2>&1) || true
    tail -1 "$work/pytest.log"
}
outcomes="$work/outcomes.txt"
run "$work/test.conf" "$work/first" "$@" test/functional
# Some tests skip themselves unless users come from Keystone; they are run once more with such users.
sed -n "s/^skipped\t\([^\t]*\(TestRBAC\|ContainerACL\|NonDefaultDomain\)[^\t]*\)\t.*/\1/p" "$work/first" >"$work/again"
touch "$work/second"
[ ! -s "$work/again" ] || run "$work/keystone.conf" "$work/second" $(cat "$work/again")
awk -F '\t' '!($2 in told) { order[++count] = $2 } { told[$2] = $0 } END { for (at = 1; at <= count; at++) print told[order[at]] }' \
    "$work/first" "$work/second" >"$outcomes"
[ -z "${KEEP:-}" ] || cp "$outcomes" "$work/pytest.log" "$KEEP"
cut -f1 "$outcomes" | sort | uniq -c

expected="$here/swift-functional-expected.txt"
# What is left to chance counts as expected, however it ends.
awk -F '\t' '$2 ~ /^by chance/ { print $1 }' "$expected" >"$work/chance"
{ grep '^failed' "$outcomes" | cut -f2; cat "$work/chance"; } | sort -u >"$work/failed"
if [ -n "${UPDATE:-}" ]; then
    # Lines that stay keep their reasons; a new one has none until somebody finds it.
    awk -F '\t' 'NR == FNR { if (/^#/) print; else why[$1] = $0; next } { print ($1 in why) ? why[$1] : $1 }' \
        "$expected" "$work/failed" >"$work/new" && cp "$work/new" "$expected"
    exit 0
fi
grep -v '^#' "$expected" | cut -f1 | sed '/^$/d' | sort >"$work/expected"
if ! diff "$work/expected" "$work/failed"; then
    echo "the outcome differs from $expected (<: passes now, >: fails now)" >&2
    if [ -z "${KEEP:-}" ]; then
        KEEP=$(mktemp -d)
        cp "$outcomes" "$work/pytest.log" "$KEEP"
    fi
    echo "the outcomes and pytest's log are in $KEEP" >&2
    exit 1
fi

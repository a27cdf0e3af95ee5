#!/bin/sh
# Makes librocksdb.a from the sources of the crate librocksdb-sys, unless it exists, and prints its folder.
#
# The crate compiles 342 files one by one, and most of that time goes into reading the same headers again. Here a few
# files include them all. The archive is stored in a cache folder named by version, compiler and flags, so every profile,
# target folder and work tree shares it (storage-node/devices/build.rs). That folder appears complete or not at all.
# The options are those of the crate's build.rs; LZ4 has to be among them, or no store opens.
set -eu
cd "$(dirname "$0")/.."

# So many files include all the others: enough for the cores of a build machine, few enough to save the headers.
units=8
# The objects and the archive take 60 MiB.
space_kib=$((200 * 1024))

die() {
    printf 'RocksDB: %s\n' "$*" >&2
    exit 1
}

# Where cargo keeps the sources of a package, whichever registry or vendor folder it comes from.
sources() {
    printf '%s' "$packages" | grep -o "\"manifest_path\":\"[^\"]*/$1-[0-9][^\"]*/Cargo.toml\"" | head -n 1 | cut -d '"' -f 4 | xargs -r -d '\n' dirname
}

need_space() {
    [ "$(df -Pk "$cache" | awk 'NR == 2 { print $4 }')" -ge "$space_kib" ] ||
        die "the disk of $cache is full; free $((space_kib / 1024)) MiB there, or set XDG_CACHE_HOME to a folder on another disk"
}

[ "$(uname -s)" = Linux ] || die "the archive is made on Linux only; with ROCKSDB_COMPILE=1 cargo compiles RocksDB itself"
for tool in clang++:clang ar:binutils flock:util-linux; do
    command -v "${tool%:*}" >/dev/null || die "${tool%:*} is missing; install it with: sudo apt-get install ${tool#*:}"
done

packages="$("${CARGO:-cargo}" metadata --locked --format-version 1 --filter-platform host-tuple)"
rocksdb="$(sources librocksdb-sys)"
lz4="$(sources lz4-sys)"
if [ ! -f "$rocksdb/rocksdb_lib_sources.txt" ] || [ ! -f "$lz4/liblz4/lib/lz4.h" ]; then
    die "the sources of librocksdb-sys or lz4-sys were not found; with ROCKSDB_COMPILE=1 cargo compiles RocksDB itself"
fi

flags="-std=c++20 -O2 -w -fPIC -include cstdint -DNDEBUG=1 -DLZ4=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX
 -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT
 -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT"
# RocksDB chooses its checksum instructions at compile time. Only that file gets SSE4.2, so that the program starts on any
# x86-64 CPU and can say what is missing (storage-node/devices/src/cpu.rs). No -mpclmul: common virtual CPUs lack it.
checksum_flags=""
[ "$(uname -m)" != x86_64 ] || checksum_flags="-msse4.2"

key="$(printf '%s\n' "$flags" "$checksum_flags" "$units" "$(clang++ --version)" | sha256sum | cut -c 1-12)"
cache="${XDG_CACHE_HOME:-$HOME/.cache}/halo/rocksdb"
home="$cache/${rocksdb##*librocksdb-sys-}-$key"

compile() {
    # The lock is ours, so what is there was left by a build that was killed.
    work="$home.partial"
    rm -rf "$work" "$home"
    need_space
    # clang takes the C++ library of the newest GCC, which may have been installed without it.
    if ! echo '#include <cstdint>' | clang++ -xc++ -fsyntax-only - 2>/dev/null; then
        gcc=$(clang++ -v 2>&1 | sed -n 's|^Selected GCC installation: .*/||p')
        die "clang++ finds no C++ headers; install them with: sudo apt-get install libstdc++-$gcc-dev"
    fi
    trap 'rm -rf "$work"' EXIT
    trap 'exit 130' HUP INT TERM
    mkdir "$work" || return 1
    echo "== compiling RocksDB, once for all builds on this computer" >&2
    # Neighbours in the list share names that are meant for one file; dealt out like cards they do not meet.
    grep -v -e '^$' -e 'util/build_version.cc' "$rocksdb/rocksdb_lib_sources.txt" |
        awk -v work="$work" -v units="$units" '{
            print "#include \"rocksdb/" $1 "\"" > (work "/" ($1 == "util/crc32c.cc" ? "checksum" : "unit" NR % units) ".cc")
        }' || return 1
    cp "$rocksdb/build_version.cc" "$work/" || return 1
    export flags checksum_flags rocksdb lz4 work units
    # shellcheck disable=SC2016 # the inner shell reads these variables
    printf '%s\n' "$work"/*.cc | xargs -d '\n' -n 1 -P "${CARGO_BUILD_JOBS:-$(nproc)}" sh -c '
        [ "$1" != "$work/checksum.cc" ] || flags="$flags $checksum_flags"
        clang++ $flags -I"$rocksdb/rocksdb/include" -I"$rocksdb/rocksdb" -I"$rocksdb" -I"$lz4/liblz4/lib" -c "$1" -o "$1.o" || exit 255
        case "$1" in "$work"/unit*) echo "   RocksDB: $(ls "$work" | grep -c "^unit.*\.cc\.o$") of $units parts" ;; esac' sh >&2 || return 1
    ar rcs "$work/librocksdb.a" "$work"/*.o || return 1
    rm -f "$work"/*.cc "$work"/*.o
    # Cargo builds again when the archive is newer than the start of the build script that made it.
    touch -d 2000-01-01 "$work/librocksdb.a" && sync "$work/librocksdb.a" && mv -T "$work" "$home"
}

if [ ! -s "$home/librocksdb.a" ]; then
    mkdir -p "$cache" && touch "$home.lock" || die "cannot write to $cache; free some space, or set XDG_CACHE_HOME to another folder"
    exec 9>"$home.lock"
    flock --nonblock 9 || { echo "== waiting for another build that compiles RocksDB" >&2; flock 9; }
    if [ ! -s "$home/librocksdb.a" ] && ! compile; then
        need_space
        die "it could not be compiled; if the compiler was killed for lack of memory, set CARGO_BUILD_JOBS=1; else fix the error above, or set ROCKSDB_COMPILE=1 so that cargo compiles it"
    fi
fi
echo "$home"

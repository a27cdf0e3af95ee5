#!/bin/sh
# Runs in a guest before each of tempest's commands, and stands in for the programs that the tiny image lacks.
sudo() { "$@"; }
curl() { if [ "$1" = -X ]; then wget -qO- --post-data "$4" "$5"; else wget -qO- "$1"; fi; }
lsblk() { echo 'NAME TYPE'; for disk in /sys/block/[sv]d*; do printf '%-4s disk\n' "${disk##*/}"; done; }
blkid() { findfs "LABEL=$2"; }
mkfs() { mkdosfs "$3"; }
# The root file system is in memory, so what must survive goes here.
grep -q ' /disk ' /proc/mounts || { mkdir -p /disk; mount -t vfat /dev/vda1 /disk; }
# Scripts do not inherit the function.
# shellcheck disable=SC2016
[ -x /tmp/curl ] || { echo 'exec wget -qO- "$1"' >/tmp/curl; chmod +x /tmp/curl; }
export PATH="$PATH:/tmp"

#!/usr/bin/env bash
# Brings what chaos runs need: MinIO, and for root what cuts networks and power. Does nothing when it is there.
set -euo pipefail

here=$(dirname "$0")
"$here/s3-servers.sh" minio
[ "$(id -u)" -eq 0 ] || exit 0
# without them the run says what it leaves out
hash ip nft mkfs.ext4 xfs_io kcat 2>/dev/null || "$here/apt-install.sh" "partitions and power cuts" iproute2 nftables e2fsprogs xfsprogs kcat || true

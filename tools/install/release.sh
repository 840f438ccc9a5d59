#!/usr/bin/env bash
# Unpacks a commit from this repository's history into ${ROBUST_CACHE:-~/.cache/robustmq}/releases and installs its dependencies:
# tools/install/release.sh 015ad3f6. Does nothing if it is already there, or if a shallow clone lacks the commit; the suite reports that.
set -euo pipefail

cd "$(dirname "$0")/../.."
release=${ROBUST_CACHE:-$HOME/.cache/robustmq}/releases/$1
[ ! -e "$release/.installed" ] || exit 0
git cat-file -e "$1^{commit}" 2>/dev/null || exit 0

rm -rf "$release"
mkdir -p "$release"
git archive "$1" | tar -x -C "$release"
cd "$release"
npm ci --omit=dev --silent --no-audit --no-fund --prefer-offline
touch .installed

#!/usr/bin/env bash
# Brings what the tests of the dashboard and of the alerts need: Chromium and Prometheus. Does nothing when they are there.
set -euo pipefail

here=$(dirname "$0")
[ -n "${CHROMIUM:-}" ] || hash chromium 2>/dev/null || "$here/apt-install.sh" "the dashboard's tests" chromium fonts-dejavu-core

"$here/apt-install.sh" --unpack "$here/../../.cache/prometheus" Prometheus prometheus

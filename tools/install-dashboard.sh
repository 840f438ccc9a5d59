#!/usr/bin/env bash
# Brings what the tests of the dashboard and of the alerts need: Chromium and Prometheus. Does nothing when they are there.
set -euo pipefail

tools=$(dirname "$0")
[ -n "${CHROMIUM:-}" ] || hash chromium 2>/dev/null || "$tools/apt-install.sh" "the dashboard's tests" chromium fonts-dejavu-core

"$tools/apt-install.sh" --unpack "$tools/../.cache/prometheus" Prometheus prometheus

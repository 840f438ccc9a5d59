#!/usr/bin/env bash
# Installs aedes, an MQTT broker that benchmarks compare with. Does nothing when it is there.
set -euo pipefail

cache=${ROBUST_CACHE:-$HOME/.cache/robustmq}
[ -d "$cache/aedes/node_modules/aedes" ] || npm install --silent --no-audit --no-fund --prefix "$cache/aedes" aedes@1.2.0

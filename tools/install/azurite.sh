#!/usr/bin/env bash
# Installs Azurite, Microsoft's emulator of Azure Storage, into ${ROBUST_CACHE:-~/.cache/robustmq}. Does nothing if it is already installed.
set -euo pipefail

version=3.37.0
home=${ROBUST_CACHE:-$HOME/.cache/robustmq}/azurite
if [ "$(cat "$home/version" 2>/dev/null)" != "$version" ]; then
  npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$home" "azurite@$version"
  echo "$version" >"$home/version"
fi

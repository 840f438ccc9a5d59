#!/usr/bin/env bash
# Unpacks Burrow, a Kafka lag monitor, into .cache/burrow. Installing the package would start it as a service.
set -euo pipefail

cd "$(dirname "$0")/../.."
tools/install/apt-install.sh --unpack .cache/burrow Burrow burrow

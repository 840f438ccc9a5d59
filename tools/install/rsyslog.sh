#!/usr/bin/env bash
# Brings rsyslog for test/clients/applications. It is only unpacked, into .cache/rsyslog: installed, it would become the machine's logger.
set -euo pipefail

cd "$(dirname "$0")/../.."
tools/install/apt-install.sh --unpack .cache/rsyslog rsyslog rsyslog rsyslog-kafka libestr0 libfastjson4

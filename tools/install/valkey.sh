#!/usr/bin/env bash
# Installs the Valkey server.
exec "$(dirname "$0")/conda.sh" valkey valkey-server=9

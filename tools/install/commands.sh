#!/usr/bin/env bash
# Installs those of the named commands that are missing: tools/install/commands.sh kcat mosquitto_pub
set -euo pipefail

missing=()
packages=()
for name in "$@"; do
  ! PATH=$PATH:/usr/sbin command -v "$name" >/dev/null || continue
  missing+=("$name")
  case $name in
    etcd) packages+=(etcd-server) ;;
    ip) packages+=(iproute2) ;;
    mosquitto_pub | mosquitto_sub) packages+=(mosquitto-clients) ;;
    xz) packages+=(xz-utils) ;;
    *) packages+=("$name") ;;
  esac
done
[ ${#missing[@]} -eq 0 ] || exec "$(dirname "$0")/apt-install.sh" "${missing[*]}" "${packages[@]}"

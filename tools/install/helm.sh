#!/usr/bin/env bash
# Installs Helm without the control plane of kubernetes.sh.
exec "$(dirname "$0")/conda.sh" helm kubernetes-helm=4

#!/usr/bin/env bash
# Installs Helm, kubectl, a Kubernetes control plane and etcd.
exec "$(dirname "$0")/conda.sh" kubernetes kubernetes-helm=4 kubernetes-server=1.34 kubernetes-client=1.34 etcd=3

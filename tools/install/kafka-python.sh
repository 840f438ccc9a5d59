#!/usr/bin/env bash
# Installs the Python clients of test/clients/kafka-clients into .cache/kafka-clients/python, unless they are up to date.
set -euo pipefail

cd "$(dirname "$0")/../.."
requirements=test/clients/kafka-clients/python/requirements.txt
venv=$PWD/.cache/kafka-clients/python
! cmp -s "$requirements" "$venv/requirements.txt" || exit 0

python3 -c 'import ensurepip' 2>/dev/null || tools/install/apt-install.sh "programs in Python" python3-venv ca-certificates
echo "fetching Kafka clients for Python"
rm -rf "$venv"
python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --only-binary :all: -r "$requirements"
cp "$requirements" "$venv/"

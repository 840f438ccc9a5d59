#!/usr/bin/env bash
# Brings Stryker, a quarter of all packages for a check that runs only once a week. Does nothing when it is there; the next npm ci takes it away.
set -euo pipefail

cd "$(dirname "$0")/../.."
[ -x node_modules/.bin/stryker ] ||
  npm install --no-save --silent --no-audit --no-fund @stryker-mutator/core@10.1.1 @stryker-mutator/vitest-runner@10.1.1

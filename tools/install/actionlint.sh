#!/usr/bin/env bash
# Installs actionlint, and ShellCheck, which it runs on the scripts in workflows.
exec "$(dirname "$0")/conda.sh" actionlint actionlint=1.7 shellcheck

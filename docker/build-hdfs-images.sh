#!/usr/bin/env bash
# Deprecated: use build-test-image.sh hdfs.
exec "$(dirname "$0")/build-test-image.sh" hdfs

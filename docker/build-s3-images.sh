#!/usr/bin/env bash
# Deprecated: use build-test-image.sh minio, or versitygw.
"$(dirname "$0")/build-test-image.sh" minio && "$(dirname "$0")/build-test-image.sh" versitygw

#!/bin/sh
# The server, with V8 optimizing on the main thread. What is optimized then depends on the calls, not on the load.
exec "$ROBUST_BENCH_NODE" --no-concurrent-recompilation "$(dirname "$0")/../../../server/bin/robust-server.js" "$@"

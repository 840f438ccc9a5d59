/**
 * Stops an import on a Node that is too old, with a clear message. Modules that need a recent Node import this first.
 *
 * Node links all imports before it runs any module, so a named import that an old Node lacks fails with a SyntaxError
 * before this check can run. Use such functions through the default import of their module instead.
 */
import zlib from 'node:zlib';

// zstd is the most recent feature of Node that the packages use.
if (typeof zlib.zstdCompress !== 'function') {
  const error = new Error(`RobustMQ needs Node 22.18 or newer, but this is Node ${process.versions.node}.`);
  // The frames of Node's module loader would only bury the message.
  error.stack = `Error: ${error.message}`;
  throw error;
}

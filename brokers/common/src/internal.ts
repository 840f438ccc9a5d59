/** Code that the brokers of this repository share. It is not public API, and may change in any release. */

export { readSkippingTrimmed } from './log/read-shard.ts';
export { ChunkBuffer } from './net/chunk-buffer.ts';
export { ClientSocket } from './net/client-socket.ts';
export { ConnectionGate } from './net/connection-gate.ts';
export { ConnectionSet } from './net/connection-set.ts';
export { waitForTopic } from './topics/wait-for-topic.ts';

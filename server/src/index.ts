/** The node as a library: tests and tools start one in their own process. */

export { startNode } from './node/node.ts';
export { nodeConfig } from './node/node-config.ts';
export type { NodeWorld } from './node/node-parts.ts';
export type { RunningNode } from './node/running-node.ts';

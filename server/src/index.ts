/** The node as a library: tests and tools start one in their own process. */

export { EXIT, type Io } from './cli/command.ts';
export { runCommand } from './cli/run.ts';
export { startNode } from './node/node.ts';
export { nodeConfig } from './node/node-config.ts';
export type { NodeWorld } from './node/node-parts.ts';
export { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from './node/plugins.ts';
export type { RunningNode } from './node/running-node.ts';
export { VERSION } from './version.ts';

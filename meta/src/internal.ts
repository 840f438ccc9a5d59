/** Code that the packages of this repository share. It is not public API, and may change in any release. */

export { readToken } from './raft/member-directory.ts';
export { refuseFormerCluster } from './raft.ts';
export { RefusedPeers } from './refused-peers.ts';

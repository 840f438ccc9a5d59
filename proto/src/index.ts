export type { Address } from './address.ts';
export type { Body } from './frame.ts';
export type { Identity } from './hello.ts';
export {
  isProof,
  proofOf,
  VERSIONS,
  validateHello,
  versionWith,
} from './hello.ts';
export { type Call, type Handler, NodeLinks, type NodeLinksOptions, type Receiver } from './node-links.ts';
export { RemotePeer } from './storage/remote-peer.ts';
export { serveStorage } from './storage/serve-storage.ts';

/** The file that describes Meta's gRPC service. */
export const META_PROTO: URL = new URL('../meta.proto', import.meta.url);

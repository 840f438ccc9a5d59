/** Listeners and client connections. Not public API. */

export { certificatesExpireAt } from '../net/certificate-expiry.ts';
export { ChunkBuffer } from '../net/chunk-buffer.ts';
export { ClientLog, LogLimit } from '../net/client-log.ts';
export { ClientSocket } from '../net/client-socket.ts';
export { ConnectionGate } from '../net/connection-gate.ts';
export { ConnectionSet } from '../net/connection-set.ts';
export { CorkedWriter } from '../net/corked-writer.ts';
export { type Deadline, DeadlineSweep } from '../net/deadline-sweep.ts';
export { DeferredWork } from '../net/deferred-work.ts';
export { clientSecureContext, dial } from '../net/dial.ts';
export { addressOf, isWildcardHost } from '../net/endpoint.ts';
export { watchIsolation } from '../net/isolation-watch.ts';
export { listenersSchema } from '../net/listener-settings.ts';
export type { OpenListener, Peer } from '../net/listener-types.ts';
export { openListeners } from '../net/listeners.ts';
export { loginFrom } from '../net/login-from.ts';
export { otherProtocolHint } from '../net/other-protocol.ts';
export { PacketReservation } from '../net/packet-reservation.ts';
export { QuicConnection } from '../net/quic/connection.ts';
export { QuicStream } from '../net/quic/stream.ts';
export { otherNodeIds, reachableNodes } from '../net/reachable-nodes.ts';
export { runSteps, type Steps } from '../net/steps.ts';
export { ThreadSocket } from '../net/threads/thread-socket.ts';
export { TickBudget } from '../net/tick-budget.ts';
export { TimeBudget } from '../net/time-budget.ts';
export { loadTlsFiles, needsCertificate, readTlsFiles, type TlsWatch } from '../net/tls-files.ts';
export { certifiedName } from '../net/tls-handshake.ts';

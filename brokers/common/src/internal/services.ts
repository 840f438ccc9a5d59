/** What a node and its brokers share without importing each other. Not public API. */

export { brokerServicesOf } from '../services/broker-services.ts';
export type { CatchAllNames } from '../services/catch-all-names.ts';
export { OMISSIONS, type OmissionWatch } from '../services/omission.ts';
export type { QueueContents, QueueLookup } from '../services/queue-lookup.ts';

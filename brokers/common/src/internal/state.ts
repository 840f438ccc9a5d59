/** State machines on internal topics. Not public API. */

export { Coordinator } from '../state/coordinator.ts';
export { CoordinatorHost, type Where } from '../state/coordinator-host.ts';
export { DueTimes } from '../state/due-times.ts';
export { Lane } from '../state/lane.ts';
export { Lanes, type LanesOptions } from '../state/lanes.ts';
export { Lazy } from '../state/lazy.ts';
export { load as loadState } from '../state/load.ts';
export type { Machine, Publication, Publish, StateRecord, Step } from '../state/machine.ts';
export { openWhenUsed } from '../state/open-when-used.ts';
export { checkedCodec, keyOf, SEPARATOR, unknownRecord } from '../state/record-format.ts';
export { type Answer, answerTo, deliverAnswer, type Reply } from '../state/reply.ts';
export { type HostOptions, StateHost } from '../state/state-host.ts';
export { sizeOf, validateRecord } from '../state/target.ts';
export { VALUE_CODEC, valueService } from '../state/values.ts';

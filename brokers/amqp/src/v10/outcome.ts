/** What a receiver's outcome (3.4) asks of the queue. */
import type { FieldTable } from '../model/message.ts';
import type { OutcomeDetails } from '../model/port.ts';
import { BROKER_HEADERS, isAnnotation } from './annotations.ts';
import { toFieldTable } from './field-values.ts';
import { CODE, composite, type Fields, type TypedValue, types } from './values.ts';

export interface Outcome {
  readonly action: 'ack' | 'requeue' | 'reject';
  readonly details?: OutcomeDetails;
  /** The outcome as the broker states it to the receiver. */
  readonly state: TypedValue;
}

export const ACCEPTED: Outcome = { action: 'ack', state: composite(CODE.accepted) };
/**
 * Also the default outcome, whichever the receiver asks for. Qpid JMS asks for a failure, and leaves it to apply to
 * messages that it only prefetched, which its redelivery policy would then discard unseen.
 */
export const RELEASED: Outcome = { action: 'requeue', details: { isReleased: true }, state: composite(CODE.released) };
export const FAILED: Outcome = { action: 'requeue', state: composite(CODE.modified, types.wrap_boolean(true)) };
const REJECTED: Outcome = { action: 'reject', state: composite(CODE.rejected) };

/** Undefined for a non-terminal state. */
export function outcomeOf(state: Fields): Outcome | undefined {
  if (state.code === CODE.accepted) return ACCEPTED;
  if (state.code === CODE.rejected) return REJECTED;
  if (state.code === CODE.released) return RELEASED;
  if (state.code !== CODE.modified) return undefined;
  const [hasFailed, isUndeliverable] = [state.flag(0), state.flag(1)];
  return {
    action: isUndeliverable ? 'reject' : 'requeue',
    details: { isReleased: !hasFailed, headers: headersOf(state.any(2)) },
    state: composite(CODE.modified, types.wrap_boolean(hasFailed), types.wrap_boolean(isUndeliverable)),
  };
}

function headersOf(annotations: TypedValue | undefined): FieldTable | undefined {
  const entries = [...toFieldTable(annotations)].filter(([key]) => isAnnotation(key) && !BROKER_HEADERS.test(key));
  return entries.length === 0 ? undefined : new Map(entries);
}

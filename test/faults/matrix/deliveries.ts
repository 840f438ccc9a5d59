/** Checks what subscribers received against the log. Does no I/O. */
import type { Payload } from '../crash/payload.ts';
import type { Delivery } from './subscriber.ts';

export interface ReadLog {
  /** The record read at each offset, including in-memory records that were later lost in a kill. */
  readonly records: ReadonlyMap<number, Payload>;
  /**
   * Whether the offset is in an in-memory range that was lost in a kill, so it may have held a record that nobody else
   * read.
   */
  readonly isGone: (offset: number) => boolean;
  /** Whether there is any such offset. */
  readonly hasLostRanges: boolean;
}

/**
 * Each connection's messages must be a contiguous range of the log, in order and without duplicates. The first
 * connection, which existed before the first record, must start at offset 0.
 * @returns the violations
 */
export function checkDeliveries(log: ReadLog, deliveries: readonly Delivery[]): string[] {
  const offsetsByRecord = new Map<string, number[]>();
  for (const [offset, payload] of [...log.records].toSorted(([a], [b]) => a - b))
    offsetsByRecord.set(keyOf(payload), [...(offsetsByRecord.get(keyOf(payload)) ?? []), offset]);
  return deliveries.flatMap((delivery, index) => {
    const wrong = check(log, offsetsByRecord, delivery, index === 0);
    return wrong === undefined ? [] : [`connection ${index + 1} of the subscriber: ${wrong}`];
  });
}

function check(
  log: ReadLog,
  offsetsByRecord: ReadonlyMap<string, readonly number[]>,
  delivery: Delivery,
  isFirst: boolean,
): string | undefined {
  const first = delivery.findIndex((payload) => payload !== undefined && offsetsByRecord.has(keyOf(payload)));
  const anchor = delivery[first];
  if (anchor === undefined)
    return delivery.length === 0 || log.hasLostRanges ? undefined : 'none of its messages was ever in the log';
  // A resent publish is stored at two offsets. The messages must match the log from one of them.
  const found = (offsetsByRecord.get(keyOf(anchor)) ?? []).map((offset) => {
    const start = offset - first;
    if (isFirst && start !== 0) return `begins at offset ${start}`;
    return findMismatch(log, delivery, start);
  });
  return found.includes(undefined) ? undefined : found[0];
}

function findMismatch({ records, isGone }: ReadLog, delivery: Delivery, start: number): string | undefined {
  for (const [index, payload] of delivery.entries()) {
    const offset = start + index;
    if (payload === undefined) return `message ${index} was not written by any writer`;
    const stored = records.get(offset);
    if (stored === undefined ? isGone(offset) : keyOf(stored) === keyOf(payload)) continue;
    const there = stored === undefined ? 'nothing' : keyOf(stored);
    return `message ${index} is ${keyOf(payload)}, but the log has ${there} at offset ${offset}`;
  }
  return undefined;
}

function keyOf({ writer, sequence }: Payload): string {
  return `${writer} ${sequence}`;
}

/**
 * The control batch that ends a transaction, as Kafka writes it: one record whose key holds the outcome.
 *
 *     key    version int16 (0) | type int16: 0 abort, 1 commit
 *     value  version int16 (0) | coordinator epoch int32
 *
 * If the transaction has a number, it is stored in decimal in a header of that record. Two more headers hold its
 * links (see links.ts). Clients ignore all three.
 */
import { BATCH_HEADER_BYTES, type BatchHeader, isControl, isTransactional } from '../header.ts';
import { RecordCursor } from '../records-cursor.ts';
import { encodeBatch } from '../records-encode.ts';

export type Ending = 'commit' | 'abort';

const ABORT = 0;
const COMMIT = 1;
const NUMBER_HEADER = 'robust.txn';
const LINKS_HEADER = 'robust.txn.links';
const FIRST_HEADER = 'robust.txn.first';
/** Fixed, because a marker's size is accounted for before the offset is known. */
const FIRST_DIGITS = 16;

export const UNKNOWN_END = -1;

/** Another shard of the same transaction. */
export interface Link {
  readonly topicId: string;
  readonly shard: number;
  /** The transaction's records there are below this offset. -1 if the shard did not answer. */
  readonly end: number;
}

export interface LinkedCommit {
  readonly producerId: number;
  readonly transaction: number;
  readonly timestamp: number;
  /** The offset of the transaction's first record in the marker's shard, or of the marker if there is none. */
  readonly first: number;
  readonly links: readonly Link[];
}

type StoredLinks = Record<string, [shard: number, end: number][]>;

export interface EndedBy extends Partial<Pick<LinkedCommit, 'first' | 'links'>> {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly ending: Ending;
  readonly transaction?: number;
}

export function encodeEnd(end: EndedBy, timestamp: number): Uint8Array {
  const { producerId, producerEpoch, ending, transaction, first = 0, links } = end;
  const key = Buffer.alloc(4);
  key.writeInt16BE(ending === 'commit' ? COMMIT : ABORT, 2);
  const producer = { id: producerId, epoch: producerEpoch, sequence: -1 };
  const headers = transaction === undefined ? [] : [{ key: NUMBER_HEADER, value: Buffer.from(String(transaction)) }];
  if (links !== undefined)
    headers.push({ key: FIRST_HEADER, value: Buffer.from(String(first).padStart(FIRST_DIGITS, '0')) });
  if (links !== undefined && links.length > 0) {
    const stored: StoredLinks = {};
    for (const link of links) stored[link.topicId] = [...(stored[link.topicId] ?? []), [link.shard, link.end]];
    headers.push({ key: LINKS_HEADER, value: Buffer.from(JSON.stringify(stored)) });
  }
  return encodeBatch([{ timestamp, key, value: Buffer.alloc(6), headers }], {
    producer,
    transactional: true,
    control: true,
  });
}

/** How the control batch at `at` ends its producer's transaction; undefined for a control record of another kind. */
export function endingOf(bytes: Uint8Array, at: number): Ending | undefined {
  // control batches are small and never compressed, so only the length is checked
  if (bytes.length < at + BATCH_HEADER_BYTES) return undefined;
  const cursor = new RecordCursor(bytes, at);
  const key = cursor.next() ? cursor.key : null;
  if (key === null || key.length < 4) return undefined;
  const type = Buffer.from(key.buffer, key.byteOffset, key.byteLength).readInt16BE(2);
  return type === COMMIT ? 'commit' : type === ABORT ? 'abort' : undefined;
}

/** The number of the transaction that the control batch at `at` ends, or 0 if it has none. */
export function transactionOf(bytes: Uint8Array, at: number): number {
  const number = Number(textOf(bytes, at, NUMBER_HEADER));
  return Number.isSafeInteger(number) ? number : 0;
}

/** Undefined if the marker at `at` does not say which archived shards its transaction had. */
export function firstOffsetOf(bytes: Uint8Array, at: number): number | undefined {
  const digits = textOf(bytes, at, FIRST_HEADER);
  return digits === '' ? undefined : Number(digits);
}

export function hasLinks(header: BatchHeader, bytes: Uint8Array, at: number): boolean {
  return isControl(header) && isTransactional(header) && textOf(bytes, at, LINKS_HEADER) !== '';
}

/** Undefined unless the batch at `at` is a marker with links. */
export function linkedCommitOf(header: BatchHeader, bytes: Uint8Array, at: number): LinkedCommit | undefined {
  if (!hasLinks(header, bytes, at)) return undefined;
  const stored: StoredLinks = JSON.parse(textOf(bytes, at, LINKS_HEADER));
  return {
    producerId: header.producerId,
    transaction: transactionOf(bytes, at),
    timestamp: header.maxTimestamp,
    first: firstOffsetOf(bytes, at) ?? 0,
    links: Object.entries(stored).flatMap(([topicId, ends]) => ends.map(([shard, end]) => ({ topicId, shard, end }))),
  };
}

function textOf(bytes: Uint8Array, at: number, name: string): string {
  const cursor = new RecordCursor(bytes, at);
  const value = cursor.next() ? cursor.headers().find(({ key }) => key === name)?.value : undefined;
  return Buffer.from(value ?? []).toString();
}

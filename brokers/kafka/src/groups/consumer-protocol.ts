/**
 * The payloads that consumers exchange through the coordinator in groups of protocol type `consumer`. Later versions
 * add fields at the end.
 *
 *     subscription  version int16 | topics [string] | user data bytes | ...
 *     assignment    version int16 | [topic string, partitions [int32]] | user data bytes
 */
import { Reader } from '../wire/reader.ts';

export const CONSUMER = 'consumer';

/** Returns the topics a member subscribes to, or undefined if the metadata cannot be parsed. */
export function subscribedTopics(metadata: Uint8Array): readonly string[] | undefined {
  return tryParse(metadata, (reader) => list(reader, 2, () => reader.string(false) ?? ''));
}

export interface AssignedPartitions {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** Returns undefined if the assignment cannot be parsed. */
export function assignedPartitions(assignment: Uint8Array): readonly AssignedPartitions[] | undefined {
  if (assignment.length === 0) return [];
  return tryParse(assignment, (reader) =>
    list(reader, 6, () => ({ topic: reader.string(false) ?? '', partitions: list(reader, 4, () => reader.int32()) })),
  );
}

function tryParse<T>(bytes: Uint8Array, read: (reader: Reader) => T): T | undefined {
  const reader = new Reader(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  try {
    reader.int16();
    return read(reader);
  } catch {
    // clients can send arbitrary bytes here
    return undefined;
  }
}

function list<T>(reader: Reader, minBytes: number, read: () => T): T[] {
  return Array.from({ length: reader.arrayLength(false, minBytes) ?? 0 }, read);
}

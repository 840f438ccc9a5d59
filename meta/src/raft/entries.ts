/**
 * Encodes Meta's log entries and the commits sent to watchers. An entry starts with its kind. A member must stop at an
 * unknown kind, so a new kind may be written only once every member supports it.
 */

import { type MetaEvent, StorageError } from '@robustmq/core';
import type { MetaCommit, MetaLogEntry, SentMutation } from '@robustmq/core/internal/meta';
import { ByteReader, ByteWriter } from './bytes.ts';

const KINDS = { mutations: 1, 'session-begun': 2, 'session-ended': 3, 'feature-level': 4 } as const;

export function encodeEntry(entry: Exclude<MetaLogEntry, { readonly type: 'mutations' }>): Uint8Array {
  const writer = new ByteWriter().u8(KINDS[entry.type]);
  return (entry.type === 'feature-level' ? writer.u32(entry.level) : writer.text(entry.session)).done();
}

/** Encoded parts can be concatenated for batching: see {@link entryOfMutations}. */
export function encodeMutations(mutations: readonly SentMutation[]): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  for (const { session, number, seen, mutation } of mutations) {
    const { id, guards = [], puts = [], deletes = [] } = mutation;
    writer.text(session).f64(number).f64(seen).text(id).u32(guards.length).u32(puts.length).u32(deletes.length);
    for (const { key, revision } of guards) writer.text(key).f64(revision);
    for (const { key, value } of puts) writer.text(key).bytes(value);
    for (const key of deletes) writer.text(key);
  }
  return writer.done();
}

export function entryOfMutations(parts: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat([Uint8Array.of(KINDS.mutations), ...parts]);
}

/** @throws FORMAT_TOO_NEW; RangeError if the bytes are not a valid entry */
export function decodeEntry(bytes: Uint8Array): MetaLogEntry {
  const reader = new ByteReader(bytes);
  const kind = reader.u8();
  switch (kind) {
    case KINDS.mutations: {
      const mutations: SentMutation[] = [];
      while (!reader.isAtEnd) mutations.push(readMutation(reader));
      return { type: 'mutations', mutations };
    }
    case KINDS['session-begun']:
      return { type: 'session-begun', session: reader.text() };
    case KINDS['session-ended']:
      return { type: 'session-ended', session: reader.text() };
    case KINDS['feature-level']:
      return { type: 'feature-level', level: reader.u32() };
    default:
      throw new StorageError('FORMAT_TOO_NEW', `the log of Meta has an entry of kind ${kind}`, {
        hint: 'Start the newer build that the other members run',
      });
  }
}

function readMutation(reader: ByteReader): SentMutation {
  const [session, number, seen, id] = [reader.text(), reader.f64(), reader.f64(), reader.text()];
  const counts = [reader.u32(), reader.u32(), reader.u32()] as const;
  const guards = times(counts[0], () => ({ key: reader.text(), revision: reader.f64() }));
  const puts = times(counts[1], () => ({ key: reader.text(), value: reader.bytes() }));
  const deletes = times(counts[2], () => reader.text());
  return { session, number, seen, mutation: { id, guards, puts, deletes } };
}

export type PublishedCommit = Pick<MetaCommit, 'revision' | 'events'>;

export function encodeCommits(commits: readonly PublishedCommit[]): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter();
  for (const { revision, events } of commits) {
    writer.f64(revision).u32(events.length);
    for (const event of events) {
      writer.text(event.key).u8(event.type === 'put' ? 1 : 0);
      if (event.type === 'put') writer.bytes(event.value);
    }
  }
  return writer.done();
}

export function decodeCommits(bytes: Uint8Array): PublishedCommit[] {
  const reader = new ByteReader(bytes);
  const commits: PublishedCommit[] = [];
  while (!reader.isAtEnd) {
    const revision = reader.f64();
    const events = times(reader.u32(), (): MetaEvent => {
      const key = reader.text();
      return reader.u8() === 1
        ? { type: 'put', key, value: reader.bytes(), revision }
        : { type: 'delete', key, revision };
    });
    commits.push({ revision, events });
  }
  return commits;
}

function times<T>(count: number, make: () => T): T[] {
  const made: T[] = [];
  for (let left = count; left > 0; left--) made.push(make());
  return made;
}

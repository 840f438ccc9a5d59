import { deliveredRecordOf, type OnOmitted, omissionsIn } from '@robustmq/broker-common/internal/log';
import type { RecordHeader, Shard, StorageAdapter, StoredRecord } from '@robustmq/core';
import type { RecordCursor } from '@robustmq/core/internal/batch';
import { expiresAt } from '@robustmq/core/internal/broker';
import { type Message, tableSizeInMemory } from '../model/message.ts';
import { toMessage } from '../record/record.ts';
import { ITEM_OVERHEAD_BYTES, type Item } from './ready-list.ts';
import type { QueueSpec } from './spec.ts';

/** Everything in a record except its value. */
interface Envelope {
  readonly message: Message;
  readonly headers: readonly RecordHeader[];
  readonly weight: number;
}

/**
 * Converts the records of one read into items. Consecutive records usually have identical headers, which are decoded
 * only once.
 */
export class ItemReader {
  readonly #shard: Shard;
  readonly #spec: QueueSpec;
  readonly #omitted: OnOmitted;
  #last: { readonly stored: Uint8Array; readonly envelope: Envelope } | undefined;

  constructor(shard: Shard, spec: QueueSpec, storage: StorageAdapter) {
    this.#omitted = omissionsIn(storage, shard);
    this.#shard = shard;
    this.#spec = spec;
  }

  at(cursor: RecordCursor): Item {
    const { value, bytes, end } = cursor;
    if (value === null || cursor.hasKey) return this.ofRecord(deliveredRecordOf(cursor, this.#omitted));
    // the headers follow the value
    const from = value.byteOffset - bytes.byteOffset + value.length;
    if (this.#last === undefined || !equalsRange(this.#last.stored, bytes, from, end))
      this.#last = {
        stored: bytes.subarray(from, end),
        envelope: this.#envelopeOf(deliveredRecordOf(cursor, this.#omitted)),
      };
    return this.#itemOf(this.#last.envelope, cursor, value);
  }

  ofRecord(record: StoredRecord): Item {
    const envelope = this.#envelopeOf(record);
    return this.#itemOf(envelope, record, envelope.message.body);
  }

  #envelopeOf(record: StoredRecord): Envelope {
    const message = toMessage(record, this.#spec.identity.name, this.#omitted);
    let bytes = record.key?.length ?? 0;
    for (const { key, value } of record.headers) bytes += key.length + (value?.length ?? 0);
    const weight = ITEM_OVERHEAD_BYTES + Math.max(bytes, tableSizeInMemory(message.properties.headers));
    return { message, headers: record.headers, weight };
  }

  #itemOf(
    { message, headers, weight }: Envelope,
    { offset, timestamp }: Pick<StoredRecord, 'offset' | 'timestamp'>,
    body: Uint8Array,
  ): Item {
    return {
      listIndex: this.#shard.index,
      offset,
      message: { ...message, body },
      weight: weight + body.length,
      timestamp,
      // the topic's messageTtlMs applies only to its other readers
      expiresAt: expiresAt({ timestamp, headers }, undefined),
      returns: 0,
      isRedelivered: false,
    };
  }
}

function equalsRange(known: Uint8Array, bytes: Uint8Array, from: number, to: number): boolean {
  if (known.length !== to - from) return false;
  for (let at = 0; at < known.length; at++) if (known[at] !== bytes[from + at]) return false;
  return true;
}

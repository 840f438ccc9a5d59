import assert from 'node:assert/strict';
import { type Codec, encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { times } from './case.ts';

export const TOPIC = 'heavy';

export interface BatchShape {
  readonly records: number;
  /** Headers per record. */
  readonly headers?: number;
  readonly valueBytes?: number;
  readonly codec?: Codec;
}

export function batchOf({ records, headers = 0, valueBytes = 0, codec = 'zstd' }: BatchShape): Uint8Array {
  const record = {
    timestamp: Date.now(),
    key: null,
    value: Buffer.alloc(valueBytes, 'v'),
    headers: new Array(headers).fill({ key: '', value: Buffer.alloc(0) }),
  };
  return encodeBatch(
    times(records, () => record),
    { codec },
  );
}

/** Creates the topic. @returns a function that produces the batch to it */
export async function producer(ports: Ports, batch: Uint8Array): Promise<() => Promise<void>> {
  // a topic that a Kafka client creates has no MQTT name
  await fetch(`http://127.0.0.1:${ports.admin}/api/v1/topics`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: TOPIC, settings: { shards: 1 } }),
  });
  const wire = await KafkaWire.open(ports.kafka);
  return async () => assert.equal((await wire.produce(TOPIC, 0, batch)).error, 0);
}

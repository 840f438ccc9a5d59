import { randomBytes } from 'node:crypto';
import { decodeRecords, encodeBatch, forEachBatch } from '@robustmq/core';
import { expect } from 'vitest';
import { KafkaWire } from '../../support/kafka-wire.ts';

const VALUE_BYTES = 128 * 1024;
const VALUES_PER_SEND = 4;
/** Limits a fetch to a few records. */
const FETCH_BYTES = 1024 * 1024;

/**
 * Writes and verifies large records, to cover much data in little time. Uses the Kafka protocol and a topic with one
 * partition.
 */
export class LargeRecords {
  readonly #topic: string;
  readonly #pool = randomBytes(VALUE_BYTES);
  #acknowledged = 0;

  constructor(topic: string) {
    this.#topic = topic;
  }

  async write(port: number, bytes: number): Promise<void> {
    const wire = await KafkaWire.open(port);
    try {
      expect(await wire.createTopic(this.#topic, 1)).toBe(0);
      while (this.#acknowledged * VALUE_BYTES < bytes) {
        const values = Array.from({ length: VALUES_PER_SEND }, (_, i) => this.#value(this.#acknowledged + i));
        const batch = encodeBatch(values.map((value) => ({ timestamp: Date.now(), key: null, value })));
        expect(await wire.produce(this.#topic, 0, batch)).toEqual({ error: 0, offset: this.#acknowledged });
        this.#acknowledged += VALUES_PER_SEND;
      }
    } finally {
      wire.close();
    }
  }

  /** Asserts that every acknowledged record is unchanged at its offset, and that there are no others. */
  async check(port: number): Promise<void> {
    const wire = await KafkaWire.open(port);
    try {
      let next = 0;
      while (next < this.#acknowledged) {
        const { error, highWatermark, records } = await wire.fetch(this.#topic, 0, next, FETCH_BYTES);
        expect({ error, highWatermark }).toEqual({ error: 0, highWatermark: this.#acknowledged });
        forEachBatch(records, ({ bytes }, at) => {
          for (const { offset, value } of decodeRecords(records.subarray(at, at + bytes))) {
            expect(offset).toBe(next);
            // avoid `toEqual`, which would print the values
            expect(value !== null && this.#value(next).equals(value)).toBe(true);
            next++;
          }
        });
      }
    } finally {
      wire.close();
    }
  }

  /** Every value is unique. */
  #value(number: number): Buffer {
    const value = Buffer.from(this.#pool);
    value.writeUInt32BE(number, 0);
    return value;
  }
}

import assert from 'node:assert/strict';
import { encodeBatch } from '@robustmq/core';
import mqtt, { type MqttClient } from 'mqtt';
import { KafkaWire } from './kafka-wire.ts';
import type { Ports } from './server-process.ts';
import { until } from './wait.ts';

/** Each matches the commands of the device whose id is its position. */
const FILTERS = ['dev/0/#', '+/1/cmd', 'dev/+/+/2'];
const BATCHES_PER_ROUND = 8;
const RECORDS_PER_BATCH = 1000;

/** Offline MQTT sessions, whose commands a Kafka client writes to the topic `mqtt` among the readings of others. */
export class SleepingFleet {
  /** The topic names of the devices' commands. */
  readonly names = ['dev/0/cmd', 'dev/1/cmd', 'dev/a/cmd/2'];
  /** The acknowledged commands that each device has yet to receive. */
  owed: string[] = [];
  #sent = 0;
  readonly #received = new Set<string>();

  async subscribe(port: number): Promise<void> {
    for (const [id, filter] of FILTERS.entries()) {
      const client = connect(port, id);
      await client.subscribeAsync(filter, { qos: 1 });
      await client.endAsync();
    }
  }

  /** Writes enough for a stored run of the index. No two batches have their commands at the same position. */
  async send(kafkaPort: number): Promise<void> {
    const wire = await KafkaWire.open(kafkaPort);
    for (let batch = 0; batch < BATCHES_PER_ROUND; batch++) {
      const command = String(++this.#sent);
      const names = Array.from({ length: RECORDS_PER_BATCH }, (_, at) => `dev/x${at}/state/a`);
      names.splice(this.#sent * 3, 0, ...this.names);
      const [timestamp, value] = [Date.now(), Buffer.from(command)];
      const records = names.map((name) => ({ timestamp, key: Buffer.from(name), value }));
      assert.equal((await wire.produce('mqtt', 0, encodeBatch(records))).error, 0);
      this.owed.push(command);
    }
    wire.close();
  }

  /**
   * Checks that each device receives exactly what it is owed, in order. QoS 1 may repeat an earlier visit's messages.
   * @returns for each device, the number of offsets that the index covered
   */
  async wake(ports: Ports): Promise<number[]> {
    const expected = [...this.owed.splice(0), `end ${++this.#sent}`];
    const end = expected.at(-1) ?? '';
    const covered: number[] = [];
    for (const [id, name] of this.names.entries()) {
      const before = await indexMetric(ports, 'covered_total');
      const got: string[] = [];
      const client = connect(ports.mqtt, id).on('message', (_, payload) => {
        if (!this.#received.has(String(payload))) got.push(String(payload));
      });
      try {
        await client.publishAsync(name, end, { qos: 1 });
        await until(`the messages of ${FILTERS[id]}`, () => got.includes(end) || got.join());
      } finally {
        await client.endAsync();
      }
      assert.deepEqual(got, expected);
      covered.push((await indexMetric(ports, 'covered_total')) - before);
    }
    for (const payload of expected) this.#received.add(payload);
    return covered;
  }
}

/** NaN on a release without the index. */
export async function indexMetric({ admin }: Ports, name: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${admin}/metrics`)).text();
  return Number(new RegExp(`^robust_session_index_${name}\\S* (.+)`, 'm').exec(text)?.[1]);
}

function connect(port: number, id: number): MqttClient {
  return mqtt.connect({ host: '127.0.0.1', port, clientId: `device-${id}`, clean: false }).on('error', () => {});
}

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import mqtt, { type MqttClient } from 'mqtt';
import { trusted } from '../../../support/dial.ts';
import type { Ports } from '../../../support/server-process.ts';
import { settled } from '../settled.ts';
import { type ExactlyOnce, PLAIN } from './exactly-once.ts';
import { MQTT_PREFIX, TOPICS } from './processor.ts';

/** The entry for `brokers.mqtt.mappings` that maps MQTT topic names to the output topic. */
export const MAPPING = `{match: ${MQTT_PREFIX}/#, topic: ${TOPICS.output}, shards: 2}`;
const SHARDS = [0, 1];

/** Checks that MQTT subscribers and the Admin API see exactly the committed results. */
export class OtherReaders {
  readonly #load: ExactlyOnce;
  readonly #ports: Ports;
  /** The values that the subscriber with a session has received, by MQTT name. */
  readonly #delivered = new Map<string, Set<string>>();
  readonly #failure = Promise.withResolvers<never>();

  constructor(load: ExactlyOnce, ports: Ports) {
    this.#load = load;
    this.#ports = ports;
  }

  /** Call before the load runs. */
  async subscribe(): Promise<void> {
    await this.#subscriber('tx-session', (name, value) => {
      this.#delivered.set(name, (this.#delivered.get(name) ?? new Set<string>()).add(value));
    });
    // this client has a clean session, so it resubscribes on each connection and receives the retained messages
    const cleanClient = await this.#subscriber('', () => {});
    // a topic retains messages from its first retained PUBLISH on
    await cleanClient.publishAsync(`${MQTT_PREFIX}/first`, PLAIN, { qos: 1, retain: true });
  }

  /** Rejects when a reader receives an uncommitted value. */
  async watch(signal: AbortSignal): Promise<void> {
    for (let from = 0; !signal.aborted; await Promise.race([this.#failure.promise, sleep(300)]))
      for (const { offset, value } of await this.#readOverHttp(0, from).catch(() => [])) {
        this.#load.expectCommitted('the Admin API', value);
        from = offset + 1;
      }
  }

  /** Call after the load has ended. */
  async expectAll(): Promise<void> {
    const retained = new Map<string, string>();
    const late = await this.#subscriber('', (name, value) => retained.set(name, value));
    for (const shard of SHARDS) {
      this.#load.expectAll(
        'the Admin API',
        (await this.#readOverHttp(shard, 0)).map(({ value }) => value),
      );
      for (const { name: processor, results } of this.#load.processors) {
        const name = `${MQTT_PREFIX}/${processor}/${shard}`;
        const count = (): number => this.#delivered.get(name)?.size ?? 0;
        await settled(() => count() >= results.length && retained.get(name) === results.at(-1), count);
        assert.deepEqual(
          { name, delivered: [...(this.#delivered.get(name) ?? [])], retained: retained.get(name) },
          { name, delivered: results, retained: results.at(-1) },
        );
      }
    }
    await late.endAsync();
  }

  /** With a client id, the session is persistent. */
  async #subscriber(clientId: string, onMessage: (name: string, value: string) => void): Promise<MqttClient> {
    const port = this.#ports.mqtt;
    const secure = trusted(port) && { protocol: 'mqtts' as const, ...trusted(port) };
    const clean = clientId === '';
    const session = { clientId, clean, resubscribe: clean, reconnectPeriod: 100 };
    const client = await mqtt.connectAsync({ host: '127.0.0.1', port, ...secure, ...session });
    client.on('error', () => {}); // it reconnects automatically
    client.on('message', (name, payload) => {
      try {
        this.#load.expectCommitted('an MQTT subscriber', String(payload));
        onMessage(name, String(payload));
      } catch (error) {
        this.#failure.reject(error);
      }
    });
    await client.subscribeAsync(`${MQTT_PREFIX}/#`, { qos: 1 });
    return client;
  }

  async #readOverHttp(shard: number, from: number): Promise<{ offset: number; value: string }[]> {
    const path = `topics/${TOPICS.output}/records?shard=${shard}&from=${from}`;
    const answer = await fetch(`http://127.0.0.1:${this.#ports.admin}/api/v1/${path}`);
    const lines = (await answer.text()).split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line)).filter((record) => 'offset' in record);
  }
}

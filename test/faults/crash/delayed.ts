import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch, type Random } from '@robustmq/core';
import mqtt from 'mqtt';
import { dial } from '../../support/dial.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { STUCK_MS, settled } from './settled.ts';

export const DELAYED_TOPIC = 'delayed';
const INTAKE_TOPIC = 'delayed-intake';
export const DELAYED_SETTING = `later.topic=${INTAKE_TOPIC}`;
const SHARDS = 2;
const MAX_DELAY_MS = 3000;
const PAUSE_MS = 60;
const REQUEST_TIMEOUT_MS = 10_000;

/** Called for each connection; in a cluster they return a different node each time. */
export interface DelayedPorts {
  admin(): number;
  mqtt(): number;
  kafka(): number;
}

interface SentMessage {
  readonly dueAt: number;
  /**
   * How often the message must be delivered. `maybe` means that the response to its send or its cancellation was lost.
   */
  wanted: 'once' | 'maybe' | 'never';
  isSeen: boolean;
}

/**
 * Sends delayed messages through an idempotent Kafka producer, through MQTT with QoS 2 and a persistent session, and
 * through the Admin API, which also cancels some. One more message repeats every second. A reader of committed records
 * must see each acknowledged message once, none early, and none that was cancelled.
 */
export class DelayedLoad {
  readonly violations: { readonly anomaly: string; readonly detail: string }[] = [];
  readonly counts = { kafka: 0, mqtt: 0, admin: 0, cancelled: 0, delivered: 0, ticks: 0 };
  readonly #ports: DelayedPorts;
  readonly #random: Random;
  readonly #sent = new Map<string, SentMessage>();
  readonly #positions = Array.from({ length: SHARDS }, () => 0);
  #lastTick = 0;
  #isStopping = false;
  #isOver = false;
  #senders: Promise<unknown> = Promise.resolve();
  #reader: Promise<void> = Promise.resolve();
  #cron = '';

  constructor(ports: DelayedPorts, random: Random) {
    this.#ports = ports;
    this.#random = random;
  }

  /** Call before the first kill. */
  async begin(signal: AbortSignal): Promise<void> {
    await this.#request('POST', 'topics', { name: DELAYED_TOPIC, settings: { shards: SHARDS } });
    this.#cron = await this.#schedule({ cron: '* * * * * *' }, 'tick');
    signal.addEventListener('abort', () => {
      this.#isOver = true;
    });
    this.#senders = Promise.all([this.#sendByKafka(), this.#sendByMqtt(), this.#sendByAdmin()]);
    this.#reader = this.#read();
  }

  /** Stops sending, and waits for all pending messages. */
  async finish(): Promise<void> {
    this.#isStopping = true;
    let hasSent = false;
    void this.#senders.then(() => {
      hasSent = true;
    });
    const { counts } = this;
    if (
      !(await settled(
        () => hasSent,
        () => counts.kafka + counts.mqtt,
      ))
    )
      throw new Error(`no delayed message was acknowledged in ${STUCK_MS} ms: ${JSON.stringify(counts)}`);
    const missing = () => [...this.#sent].filter(([, { wanted, isSeen }]) => wanted === 'once' && !isSeen);
    const since = Date.now();
    // Also wait for a late tick of the repeating message. That shows that it was not lost, and by then any cancelled
    // message that is wrongly delivered has arrived.
    const isDone = () => missing().length === 0 && this.#lastTick > since + MAX_DELAY_MS;
    if (!(await settled(isDone, () => counts.delivered)))
      this.#report(
        'lost',
        `last tick at ${this.#lastTick}; ${missing()
          .map(([name]) => name)
          .slice(0, 20)}`,
      );
    await this.#request('DELETE', `topics/${DELAYED_TOPIC}/later/${this.#cron}`);
    this.#isOver = true;
    await this.#reader;
    const { messages } = JSON.parse(await this.#request('GET', 'later'));
    if (messages.length > 0) this.#report('left over', JSON.stringify(messages.slice(0, 5)));
  }

  async #sendByKafka(): Promise<void> {
    let producer: { id: number; epoch: number } | undefined;
    let batch: Uint8Array | undefined;
    const recordOf = () => {
      const { name, dueAt } = this.#next('kafka', 'once');
      const headers = [header('robust.to', DELAYED_TOPIC), header('robust.at', `${dueAt}`)];
      return { timestamp: Date.now(), key: Buffer.from(name), value: Buffer.from(name), headers };
    };
    const shouldContinue = () => !this.#isOver && (!this.#isStopping || batch !== undefined);
    const produceOn = async (wire: KafkaWire): Promise<void> => {
      if (producer === undefined) {
        const { error, ...given } = await wire.initProducerId();
        if (error !== 0) return;
        producer = given;
      }
      while (shouldContinue()) {
        batch ??= encodeBatch([recordOf(), recordOf()], { producer: { ...producer, sequence: this.counts.kafka } });
        if ((await wire.produce(INTAKE_TOPIC, 0, batch)).error !== 0) return;
        batch = undefined;
        this.counts.kafka += 2;
        await this.#pause();
      }
    };
    for (; shouldContinue(); await this.#pause())
      try {
        const wire = await KafkaWire.open(this.#ports.kafka(), REQUEST_TIMEOUT_MS);
        await produceOn(wire).finally(() => wire.close());
      } catch {
        // the server is down, so the same batch is sent again
      }
  }

  async #sendByMqtt(): Promise<void> {
    const client = new mqtt.MqttClient(() => dial(this.#ports.mqtt(), REQUEST_TIMEOUT_MS), {
      clientId: 'delaying',
      protocolVersion: 5,
      clean: false,
      properties: { sessionExpiryInterval: 3600 },
      reconnectPeriod: 50,
    });
    client.on('error', () => {}); // it reconnects
    while (!this.#isStopping && !this.#isOver) {
      const { name, dueAt, sent } = this.#next('mqtt', 'maybe');
      const properties = { userProperties: { 'robust.at': `${dueAt}` } };
      const isAccepted = await client
        .publishAsync(DELAYED_TOPIC, name, { qos: 2, properties })
        .then(Boolean, () => false);
      if (isAccepted) sent.wanted = 'once';
      if (isAccepted) this.counts.mqtt++;
      await this.#pause();
    }
    await client.endAsync(true);
  }

  async #sendByAdmin(): Promise<void> {
    for (; !this.#isStopping && !this.#isOver; await this.#pause())
      try {
        const { name, dueAt, sent } = this.#next('admin', 'maybe');
        const id = await this.#schedule({ at: dueAt }, name);
        this.counts.admin++;
        if (this.#random.next() < 0.7) {
          sent.wanted = 'once';
          continue;
        }
        await this.#request('DELETE', `topics/${DELAYED_TOPIC}/later/${id}`);
        this.counts.cancelled++;
        sent.wanted = 'never';
        if (sent.isSeen) this.#report('cancelled', name);
      } catch {
        // the message may or may not be scheduled
      }
  }

  async #read(): Promise<void> {
    for (; !this.#isOver; await sleep(PAUSE_MS))
      for (const [shard, from] of this.#positions.entries()) {
        const text = await this.#request('GET', `topics/${DELAYED_TOPIC}/records?shard=${shard}&from=${from}`).catch(
          () => '',
        );
        for (const line of text.split('\n').slice(0, -1)) {
          const { offset, timestamp, value, error } = JSON.parse(line);
          if (error !== undefined) break;
          this.#positions[shard] = offset + 1;
          this.#recordDelivery(value, Math.min(timestamp, Date.now()));
        }
      }
  }

  #recordDelivery(name: string, at: number): void {
    const sent = this.#sent.get(name);
    if (name === 'tick') {
      if (Math.floor(at / 1000) <= Math.floor(this.#lastTick / 1000)) this.#report('twice', `the tick of ${at}`);
      this.#lastTick = at;
      this.counts.ticks++;
    } else if (sent === undefined) this.#report('made up', name);
    else {
      if (sent.isSeen) this.#report('twice', name);
      if (at < sent.dueAt) this.#report('early', `${name} by ${sent.dueAt - at} ms`);
      if (sent.wanted === 'never') this.#report('cancelled', name);
      sent.isSeen = true;
      this.counts.delivered++;
    }
  }

  #next(by: string, wanted: SentMessage['wanted']): { name: string; dueAt: number; sent: SentMessage } {
    const name = `${by}-${this.#sent.size}`;
    const sent = { dueAt: Date.now() + Math.floor(this.#random.next() * MAX_DELAY_MS), wanted, isSeen: false };
    this.#sent.set(name, sent);
    return { name, dueAt: sent.dueAt, sent };
  }

  /** Schedules a message through the Admin API. @returns the message's id */
  async #schedule(when: object, value: string): Promise<string> {
    const answer = await this.#request('POST', `topics/${DELAYED_TOPIC}/later`, {
      ...when,
      records: [{ key: value, value }],
    });
    return JSON.parse(answer).scheduled[0].id;
  }

  async #request(method: string, path: string, body?: object): Promise<string> {
    const answer = await fetch(`http://127.0.0.1:${this.#ports.admin()}/api/v1/${path}`, {
      method,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return text;
  }

  #pause(): Promise<void> {
    return sleep(this.#random.next() * 2 * PAUSE_MS);
  }

  #report(anomaly: string, detail: string): void {
    this.violations.push({ anomaly: `delayed message: ${anomaly}`, detail });
  }
}

function header(key: string, text: string): { key: string; value: Buffer } {
  return { key, value: Buffer.from(text) };
}

import { TopicMapping, TopicRouter, toRecord } from '@robustmq/broker-common/internal/mqtt';
import { encodeBatch, noopMetrics, silentLogger, systemClock } from '@robustmq/core';
import { RetainedMessages } from '../../src/retained/retained-messages.ts';

/** A clock that caps timers at 20 ms, so that work scheduled once a minute runs constantly. */
export const fastClock = { ...systemClock, timer: (ms, run) => systemClock.timer(Math.min(ms, 20), run) };

/** Publishes and looks up retained messages as a broker does. */
export class RetainedClient {
  readonly storage;
  readonly messages;
  readonly #router;

  static async open(storage, options = {}) {
    const mapping = new TopicMapping(options.rules ?? [], 'mqtt');
    const services = { storage, mapping, clock: systemClock, logger: silentLogger, metrics: noopMetrics, ...options };
    return new RetainedClient(storage, new TopicRouter(storage, mapping), await RetainedMessages.open(services));
  }

  constructor(storage, router, messages) {
    this.storage = storage;
    this.#router = router;
    this.messages = messages;
  }

  async publish(topic, text, { retain = true, enroll = retain, timestamp = Date.now(), ...properties } = {}) {
    const route = await this.#router.route(topic);
    const message = { topic, payload: Buffer.from(text), qos: 1, retain, timestamp, properties };
    if (enroll) await this.messages.enroll(route.topic, message);
    const record = toRecord(message, route.destination);
    await this.#router.shard(route, record).append([encodeBatch([record])]);
  }

  /** Returns the payloads by topic name. */
  async find(filter = '#') {
    const found = {};
    for await (const messages of this.messages.find(filter))
      for (const { topic, payload } of messages) {
        if (topic in found) throw new Error(`${topic} was returned twice`);
        found[topic] = Buffer.from(payload).toString();
      }
    return found;
  }
}

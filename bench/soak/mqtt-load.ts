import { setTimeout as sleep } from 'node:timers/promises';
import mqtt, { type IClientOptions, type MqttClient, Store } from 'mqtt';
import { bursts } from './bursts.ts';
import type { Written } from './sequence.ts';
import type { Tally } from './tally.ts';

const PAYLOAD_BYTES = 200;
const RETAINED_NAMES = 100;
const TIMEOUT_MS = 60_000;
const QOS_LEVELS = [0, 1, 2] as const;
type Qos = (typeof QOS_LEVELS)[number];

/**
 * Publishes numbered messages at each QoS. One subscriber stays connected, one with a persistent session disconnects
 * and reconnects, and new clients check the retained messages.
 */
export class MqttLoad {
  readonly #nextPort: () => number;
  readonly #tally: Tally;
  /** The number of acknowledged messages, indexed by QoS. */
  readonly #written = [0, 0, 0];
  /** For each retained topic name, the sequence number of the latest acknowledged message. */
  readonly #retained = Array.from({ length: RETAINED_NAMES }, () => -1);

  constructor(nextPort: () => number, tally: Tally) {
    this.#nextPort = nextPort;
    this.#tally = tally;
  }

  /** QoS 0 is left out, because it has no acknowledgements. */
  get written(): Written[] {
    return [1, 2].map((qos) => ({
      topic: 'mqtt',
      where: `key = 'soak/${qos}'`,
      count: this.#written[qos] ?? 0,
      mayRepeat: qos === 1,
    }));
  }

  /**
   * Runs until `signal` aborts, then waits until everything is read.
   * @param perSecond messages per second across all QoS levels
   */
  async run(perSecond: number, awayMs: number, signal: AbortSignal): Promise<void> {
    const connectedReader = new Reader('mqtt', [0, 1, 2], this.#tally);
    const reconnectingReader = new Reader('mqtt persistent session', [1, 2], this.#tally);
    const reader = await this.#connect('soak-reader', { clean: true });
    await connectedReader.subscribe(reader);
    const incomingStore = new Store({ clean: false });
    const outgoingStore = new Store({ clean: false });
    const kept = { incomingStore, outgoingStore };
    const sleeper = await this.#connect('soak-sleeper', { clean: false, ...kept });
    await reconnectingReader.subscribe(sleeper);
    const cycling = this.#cycleConnection(sleeper, { kept, reader: reconnectingReader }, awayMs, signal);
    const writer = await this.#connect('soak-writer', { clean: true });
    await Promise.all([
      ...QOS_LEVELS.map((qos) => this.#publish(writer, qos, perSecond / (QOS_LEVELS.length + 1), signal)),
      this.#retain(writer, perSecond / (QOS_LEVELS.length + 1), signal),
      this.#checkRetained(awayMs, signal),
    ]);
    await cycling;
    const end = performance.now() + TIMEOUT_MS;
    const unread = (): number => connectedReader.missing(this.#written) + reconnectingReader.missing(this.#written);
    while (unread() > 0 && performance.now() < end) await sleep(100);
    this.#tally.lost('mqtt', unread());
    await Promise.all([reader, sleeper, writer].map((client) => client.endAsync()));
  }

  async #connect(clientId: string, options: IClientOptions): Promise<MqttClient> {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${this.#nextPort()}`, { clientId, ...options });
    client.on('error', (error) => {
      // a disconnecting client still tries to acknowledge messages
      if (!client.disconnecting) this.#tally.failed(clientId, error);
    });
    return client;
  }

  async #publish(client: MqttClient, qos: Qos, perSecond: number, signal: AbortSignal): Promise<void> {
    for await (const length of bursts(perSecond, signal)) {
      const first = this.#written[qos] ?? 0;
      const payloads = Array.from({ length }, (_, at) => `${first + at} `.padEnd(PAYLOAD_BYTES, '.'));
      try {
        await Promise.all(payloads.map((payload) => client.publishAsync(`soak/${qos}`, payload, { qos })));
        this.#written[qos] = first + length;
        this.#tally.counted('mqtt written', length);
      } catch (error) {
        this.#tally.failed(`mqtt publish at QoS ${qos} (the publisher stops)`, error);
        return;
      }
    }
  }

  async #retain(client: MqttClient, perSecond: number, signal: AbortSignal): Promise<void> {
    let sent = 0;
    const retain = async (number: number): Promise<void> => {
      const name = number % RETAINED_NAMES;
      await client
        .publishAsync(`soak/retained/${name}`, String(number), { qos: 1, retain: true })
        .catch((error) => this.#tally.failed('mqtt retain', error));
      this.#retained[name] = number;
      this.#tally.counted('mqtt written', 1);
    };
    for await (const length of bursts(perSecond, signal))
      await Promise.all(Array.from({ length }, () => retain(sent++)));
  }

  async #cycleConnection(
    client: MqttClient,
    { kept, reader }: { kept: object; reader: Reader },
    awayMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    while (!signal.aborted) {
      const backlog = [...this.#written];
      await sleep(awayMs, undefined, { signal }).catch(() => {});
      // with very short connections, it would fall behind retention
      while (reader.missing(backlog) > 0 && !signal.aborted) await sleep(20);
      await client.endAsync();
      await sleep(awayMs, undefined, { signal }).catch(() => {});
      const isBack = new Promise((resolve) => client.once('connect', resolve));
      client.reconnect(kept);
      await isBack;
    }
  }

  /** Periodically checks the retained messages, each time as a new client. */
  async #checkRetained(everyMs: number, signal: AbortSignal): Promise<void> {
    for (let visit = 0; ; visit++) {
      await sleep(everyMs, undefined, { signal }).catch(() => {});
      if (signal.aborted) return;
      const least = [...this.#retained];
      const found = new Map<number, number>();
      const client = await this.#connect(`soak-visitor-${visit}`, { clean: true });
      client.on('message', (name, payload) => {
        const at = Number(name.split('/').at(-1));
        found.set(at, Math.max(found.get(at) ?? -1, Number(payload)));
      });
      await client.subscribeAsync('soak/retained/#', { qos: 1 });
      const stale = (): number => least.filter((number, at) => (found.get(at) ?? -1) < number).length;
      const end = performance.now() + TIMEOUT_MS;
      while (stale() > 0 && performance.now() < end) await sleep(20);
      this.#tally.lost('mqtt, retained values that are missing or old', stale());
      await client.endAsync();
    }
  }
}

/** Checks that a subscriber receives messages in order, without gaps, and with duplicates only at QoS 1. */
class Reader {
  readonly #name: string;
  readonly #levels: readonly Qos[];
  readonly #tally: Tally;
  readonly #next = [0, 0, 0];

  constructor(name: string, levels: readonly Qos[], tally: Tally) {
    this.#name = name;
    this.#levels = levels;
    this.#tally = tally;
  }

  async subscribe(client: MqttClient): Promise<void> {
    client.on('message', (topic, payload) => {
      const qos = Number(topic.split('/')[1]);
      const number = Number.parseInt(payload.toString('latin1'), 10);
      const expected = this.#next[qos] ?? 0;
      if (number < expected) {
        if (qos === 1) this.#tally.counted('mqtt repeated', 1);
        else this.#tally.failed(this.#name, `${number} was redelivered at QoS ${qos}, after ${expected - 1}`);
        return;
      }
      this.#tally.counted('mqtt read', 1);
      this.#tally.lost(`${this.#name}, QoS ${qos}, at ${expected}`, number - expected);
      this.#next[qos] = number + 1;
    });
    for (const qos of this.#levels) await client.subscribeAsync(`soak/${qos}`, { qos });
  }

  missing(written: readonly number[]): number {
    return this.#levels.reduce<number>(
      (sum, qos) => sum + Math.max(0, (written[qos] ?? 0) - (this.#next[qos] ?? 0)),
      0,
    );
  }
}

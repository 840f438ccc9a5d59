import { setTimeout as sleep } from 'node:timers/promises';
import mqttPacket from 'mqtt-packet';
import { dial } from '../../support/dial.ts';
import { decodePayload } from '../crash/payload.ts';

const CONNECT_TIMEOUT_MS = 3000;
/** Like a real client, the subscriber disconnects from a node that does not answer its pings. */
const PING_INTERVAL_MS = 500;
const PING_TIMEOUT_MS = 2000;
/**
 * The subscriber also disconnects from a node that answers pings but delivers nothing. This timeout is longer than any
 * limit on outages, so reconnecting cannot hide such a stall.
 */
const STALL_TIMEOUT_MS = 15_000;

/**
 * An MQTT client with a persistent session that subscribes once, with QoS 1. On any node it may receive duplicates, but
 * must not miss a message.
 */
export class Subscriber {
  /** The first violation. */
  violation: string | undefined;
  isSubscribed = false;
  readonly #topic: string;
  /** The number of messages received, by writer. */
  readonly #counts = new Map<string, number>();
  readonly #stop = new AbortController();

  constructor(topic: string, port: () => number) {
    this.#topic = topic;
    void this.#run(port);
  }

  countOf(writer: string): number {
    return this.#counts.get(writer) ?? 0;
  }

  stop(): void {
    this.#stop.abort();
  }

  async #run(port: () => number): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const socket = dial(port());
      const parser = mqttPacket.parser({ protocolVersion: 4 });
      const send = (packet: mqttPacket.Packet | undefined) => packet && socket.write(mqttPacket.generate(packet));
      send({ cmd: 'connect', clientId: `${this.#topic}-subscriber`, protocolVersion: 4, clean: false });
      let silence = setTimeout(() => socket.destroy(), CONNECT_TIMEOUT_MS);
      let pings: NodeJS.Timeout | undefined;
      const stall = setTimeout(() => {
        if (!this.#stop.signal.aborted)
          console.log(`  the subscriber of ${this.#topic} leaves a node that delivers nothing`);
        socket.destroy();
      }, STALL_TIMEOUT_MS);
      parser.on('packet', (packet: mqttPacket.Packet) => {
        if (socket.destroyed || this.#stop.signal.aborted) return void socket.destroy();
        clearTimeout(silence);
        silence = setTimeout(() => socket.destroy(), PING_TIMEOUT_MS);
        pings ??= setInterval(() => send({ cmd: 'pingreq' }), PING_INTERVAL_MS);
        if (packet.cmd === 'publish') stall.refresh();
        send(this.#handlePacket(packet));
      });
      socket.on('data', (bytes) => parser.parse(bytes)).on('error', () => {}); // 'close' follows
      await new Promise((resolve) => socket.on('close', resolve));
      for (const timer of [silence, pings, stall]) clearTimeout(timer);
      await sleep(50);
    }
  }

  #handlePacket(packet: mqttPacket.Packet): mqttPacket.Packet | undefined {
    if (packet.cmd === 'connack' && packet.returnCode === 0) {
      if (!this.isSubscribed)
        return { cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: this.#topic, qos: 1 }] };
      if (!packet.sessionPresent) this.violation ??= 'its persistent session was lost';
    }
    if (packet.cmd === 'suback') this.isSubscribed = packet.granted[0] === 1;
    if (packet.cmd !== 'publish') return undefined;
    this.#recordMessage(Buffer.from(packet.payload));
    return packet.qos === 0 ? undefined : { cmd: 'puback', messageId: packet.messageId ?? 0 };
  }

  #recordMessage(bytes: Buffer): void {
    const payload = decodePayload(bytes);
    if (payload === undefined) {
      this.violation ??= 'a received message differs from what was sent';
      return;
    }
    const { writer, sequence } = payload;
    const next = this.countOf(writer);
    if (sequence > next)
      this.violation ??= `message ${sequence} of ${writer} arrived at ${new Date().toISOString()}, before message ${next}`;
    this.#counts.set(writer, Math.max(next, sequence + 1));
  }
}

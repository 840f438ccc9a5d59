import { setTimeout as sleep } from 'node:timers/promises';
import mqttPacket from 'mqtt-packet';
import { decodePayload } from '../crash/payload.ts';
import { dial } from '../support/dial.ts';

/** Then it tries the next node. */
const PATIENCE_MS = 5000;

/** An MQTT client with a kept session that subscribes once, with QoS 1: on whichever node, it may get a message again, but must skip none. */
export class Subscriber {
  /** The first thing that was wrong. */
  fault: string | undefined;
  isSubscribed = false;
  readonly #topic: string;
  /** By writer: how many of its messages have come. */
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
      const socket = dial(port(), PATIENCE_MS);
      const parser = mqttPacket.parser({ protocolVersion: 4 });
      const send = (packet: mqttPacket.Packet | undefined) => packet && socket.write(mqttPacket.generate(packet));
      send({ cmd: 'connect', clientId: `${this.#topic}-subscriber`, protocolVersion: 4, clean: false });
      parser.on('packet', (packet: mqttPacket.Packet) => send(this.#answer(packet)));
      socket.on('data', (bytes) => parser.parse(bytes)).on('error', () => {}); // 'close' follows
      await new Promise((resolve) => socket.on('close', resolve));
      await sleep(50);
    }
  }

  #answer(packet: mqttPacket.Packet): mqttPacket.Packet | undefined {
    if (packet.cmd === 'connack' && packet.returnCode === 0) {
      if (!this.isSubscribed)
        return { cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: this.#topic, qos: 1 }] };
      if (!packet.sessionPresent) this.fault ??= 'its session is gone';
    }
    if (packet.cmd === 'suback') this.isSubscribed = packet.granted[0] === 1;
    if (packet.cmd !== 'publish') return undefined;
    this.#take(Buffer.from(packet.payload));
    return packet.qos === 0 ? undefined : { cmd: 'puback', messageId: packet.messageId ?? 0 };
  }

  #take(bytes: Buffer): void {
    const payload = decodePayload(bytes);
    if (payload === undefined) {
      this.fault ??= 'a message is not what was sent';
      return;
    }
    const { writer, sequence } = payload;
    const next = this.countOf(writer);
    if (sequence > next)
      this.fault ??= `${writer} ${sequence} came at ${new Date().toISOString()}, and ${next} has not`;
    this.#counts.set(writer, Math.max(next, sequence + 1));
  }
}

import type { Clock, Timer } from '@robustmq/core';
import type { Puback } from '../codec/packet/puback.ts';
import type { Publish } from '../codec/packet/publish.ts';
import type { Pubrec } from '../codec/packet/pubrec.ts';
import { EMPTY_PUBLISH } from './client-codec.ts';
import { DISCARDED, TRY_AGAIN } from './local-client.ts';

/** The most that is kept behind a message that cannot be stored. The other broker's window normally allows far less. */
const MAX_BYTES = 67_108_864;

interface Entry {
  readonly packet: Publish;
  readonly bytes: number;
  isWaiting: boolean;
  ack?: Puback | Pubrec;
}

export interface IncomingOptions {
  readonly clock: Clock;
  readonly retryMs: number;
  store(packet: Publish): void;
  acknowledge(ack: Puback | Pubrec): void;
  fail(why: string): void;
}

/**
 * The incoming messages of QoS 1 and 2 on one connection, until they are acknowledged. If one cannot be stored for now,
 * it is tried again and later ones wait for it. The link stays up, and is still read, for the outgoing direction.
 */
export class IncomingQueue {
  readonly #options: IncomingOptions;
  /** By packet id, in the order of arrival. */
  readonly #entries = new Map<number, Entry>();
  #bytes = 0;
  #isBlocked = false;
  /** The message that is being tried again. */
  #probe: Entry | undefined;
  #timer: Timer | undefined;

  constructor(options: IncomingOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /** Acknowledges the message in its turn, and not before `after` resolves, without storing it. */
  discard(packet: Publish, after?: Promise<void>): void {
    if (packet.qos > 0)
      this.add({ ...EMPTY_PUBLISH, topic: DISCARDED, qos: packet.qos, packetId: packet.packetId }, after);
  }

  add(packet: Publish, after?: Promise<void>): void {
    if (this.#entries.has(packet.packetId)) return; // some brokers resend after a timeout
    const entry = { packet, bytes: estimatedBytes(packet), isWaiting: after === undefined };
    this.#entries.set(packet.packetId, entry);
    this.#bytes += entry.bytes;
    if (after !== undefined) void after.then(() => this.#entries.has(packet.packetId) && this.#store(entry));
    else if (!this.#isBlocked) this.#store(entry);
    else if (this.#bytes > MAX_BYTES) this.#options.fail('more than 64 MiB of incoming messages cannot be stored now');
  }

  answered(ack: Puback | Pubrec): void {
    const entry = this.#entries.get(ack.packetId);
    if (entry !== undefined && ack.reason === TRY_AGAIN) this.#postponed(entry);
    else if (entry !== undefined) this.#settled(entry, ack);
  }

  /** The message is stored or dropped. Acknowledgements are sent in order [MQTT-4.6.0-2]. */
  #settled(entry: Entry, ack: Puback | Pubrec): void {
    entry.ack = ack;
    for (const [packetId, first] of this.#entries) {
      if (first.ack === undefined) break;
      this.#entries.delete(packetId);
      this.#bytes -= first.bytes;
      this.#options.acknowledge(first.ack);
    }
    if (entry !== this.#probe) return;
    this.#probe = undefined;
    this.#isBlocked = false;
    for (const later of this.#entries.values()) if (later.isWaiting) this.#store(later);
  }

  /** The message cannot be stored now. */
  #postponed(entry: Entry): void {
    entry.isWaiting = true;
    this.#isBlocked = true;
    if (this.#probe !== undefined && this.#probe !== entry) return;
    this.#timer ??= this.#options.clock.timer(this.#options.retryMs, () => {
      this.#timer = undefined;
      this.#probe = [...this.#entries.values()].find(({ isWaiting }) => isWaiting);
      if (this.#probe !== undefined) this.#store(this.#probe);
    });
  }

  close(): void {
    this.#timer?.cancel();
    this.#entries.clear();
  }

  #store(entry: Entry): void {
    entry.isWaiting = false;
    this.#options.store(entry.packet);
  }
}

function estimatedBytes({ topic, payload, properties: { user = [], correlationData } }: Publish): number {
  const bytes = 256 + topic.length + payload.length + (correlationData?.length ?? 0);
  return user.reduce((sum, [name, value]) => sum + name.length + value.length, bytes);
}

import type { Delivery, GroupSeat, Message, Place, RetainedMessage } from '@robustmq/broker-common';
import type { Shard } from '@robustmq/core';

/** A message for the client: of the feed, or from elsewhere (retained, `$SYS`), and then without a place in a shard. */
export interface Outbound extends Pick<Delivery, 'message' | 'qos' | 'retain' | 'identifiers'> {
  readonly tail?: { readonly shard: Shard };
  readonly offset?: number;
  /** Of a shared subscription: whoever takes it over if this client goes. */
  readonly group?: GroupSeat;
  /** Called when it leaves the queue. From then on it is in flight, or done. */
  readonly onSent?: () => void;
  readonly copy?: RetainedMessage['copy'];
}

/** What was sent with QoS 1 or 2 and is not done. */
export interface InFlight {
  readonly packetId: number;
  readonly qos: 1 | 2;
  /** `storing`: its packet id is being made as safe as the session; `sent`: the client has not answered; `released`: it has the message, and is to forget the id. */
  state: 'storing' | 'sent' | 'released';
  /** Does it count against the client's receive maximum? */
  counts: boolean;
  /** The client has refused it, and its dead letter is not certain yet. */
  isRejected?: boolean;
  readonly shard: Shard | undefined;
  readonly offset: number;
  readonly group: GroupSeat | undefined;
  /** Of a retained message: its name. */
  readonly retained: string | undefined;
  /** And where it is stored, since another message may take that name. */
  readonly copy?: RetainedMessage['copy'];
}

export interface OutboxLimits {
  /** Messages that may be unacknowledged: the client's receive maximum, or our own limit if that is lower [MQTT-3.3.4-9]. */
  readonly window: number;
  /** Of messages that wait for the socket or the window. */
  readonly maxBytes: number;
  readonly maxMessages: number;
}

export interface OutboxPort {
  /** False when the message was not for this client after all (too large, expired); its packet id is free again then. */
  send(outbound: Outbound, packetId: number, isRepeated: boolean): boolean;
  /** Calls `then` once the packet id of a QoS 2 message is stored: a client tells a repetition by its id alone. */
  sending(flight: InFlight, then: () => void): void;
}

interface Queued {
  readonly outbound: Outbound;
  /** Set: it was sent under this id before. */
  readonly packetId: number | undefined;
}

/** Messages on their way to one client: at once when socket and window allow, else from a bounded queue, in order. */
export class Outbox {
  readonly #limits: OutboxLimits;
  readonly #port: OutboxPort;
  /** In the order in which they were sent. */
  readonly #inFlight = new Map<number, InFlight>();
  /** Packet ids that are being stored: what comes behind them waits, so that messages of one name keep their order. */
  #storing = 0;
  /** Of those in flight, how many count. */
  #unanswered = 0;
  #queue: Queued[] = [];
  #head = 0;
  #bytes = 0;
  #lastId = 0;
  /** Does the socket take more? */
  writable = true;

  constructor(limits: OutboxLimits, port: OutboxPort) {
    this.#limits = limits;
    this.#port = port;
  }

  get queuedBytes(): number {
    return this.#bytes;
  }

  get queued(): number {
    return this.#queue.length - this.#head;
  }

  /** Where in the log lies what a group may give to others. What was sent with QoS 2 is no one else's any more [MQTT-4.8.2-5]. */
  open(group: GroupSeat): Place[] {
    const found: Place[] = [];
    for (const each of this.#inFlight.values())
      if (each.group === group && each.shard !== undefined && (each.qos === 1 || each.state === 'storing'))
        found.push({ shard: each.shard, offset: each.offset });
    return found.concat(this.unsent(group));
  }

  /**
   * The same when the client has gone. It had to answer in order [MQTT-4.6.0-2], so only the oldest message in flight can be what it failed on; those behind it are
   * not blamed.
   */
  left(group: GroupSeat): Place[] {
    const [oldest] = this.#inFlight.values();
    const found = this.open(group);
    const [first] = found;
    if (first !== undefined && oldest?.group === group && oldest.qos === 1) found[0] = { ...first, hasFailed: true };
    return found;
  }

  /** Where in the log lies what waits to be sent, of a group's messages or of the client's own. */
  unsent(group: GroupSeat | undefined): Place[] {
    const found: Place[] = [];
    for (const { outbound, packetId } of this.#queue.slice(this.#head)) {
      const { tail, offset, qos } = outbound;
      if (outbound.group === group && packetId === undefined && tail !== undefined && offset !== undefined && qos > 0)
        found.push({ shard: tail.shard, offset });
    }
    return found;
  }

  queuedNames(): string[] {
    return this.#queue.slice(this.#head).map(({ outbound }) => outbound.message.topic);
  }

  inFlight(): Iterable<InFlight> {
    return this.#inFlight.values();
  }

  get(packetId: number): InFlight | undefined {
    return this.#inFlight.get(packetId);
  }

  hasRoom(): boolean {
    return this.#bytes < this.#limits.maxBytes && this.queued < this.#limits.maxMessages;
  }

  /** The caller has asked {@link hasRoom}. */
  take(outbound: Outbound): void {
    if (this.queued === 0 && this.#isSendable(outbound)) this.#sendNow({ outbound, packetId: undefined });
    else this.#push(outbound, undefined);
  }

  /** From an earlier connection: the id is taken, until it is sent {@link again}, or done. */
  restore(flight: Omit<InFlight, 'counts'>): void {
    this.#inFlight.set(flight.packetId, { ...flight, counts: false });
  }

  /** Sends what an earlier connection had in flight, under its id. */
  again(outbound: Outbound, packetId: number): void {
    this.#push(outbound, packetId);
    this.pump();
  }

  /** The client has the message, and knows nothing of its id any more. */
  done(packetId: number): void {
    const flight = this.#inFlight.get(packetId);
    if (flight === undefined) return;
    this.#inFlight.delete(packetId);
    if (flight.counts) this.#unanswered--;
  }

  /** Sends what can be sent now. */
  pump(): void {
    for (
      let next = this.#queue[this.#head];
      next !== undefined && this.#isSendable(next.outbound);
      next = this.#queue[this.#head]
    ) {
      this.#head++;
      this.#bytes -= weight(next.outbound.message);
      this.#sendNow(next);
    }
    if (this.#head === this.#queue.length) {
      this.#queue = [];
      this.#head = 0;
    } else if (this.#head > 64 && this.#head * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
  }

  clear(): void {
    this.#queue = [];
    this.#head = 0;
    this.#bytes = 0;
    this.#inFlight.clear();
    this.#unanswered = 0;
    this.#storing = 0;
  }

  #push(outbound: Outbound, packetId: number | undefined): void {
    this.#queue.push({ outbound: { ...outbound, message: ownCopy(outbound.message) }, packetId });
    this.#bytes += weight(outbound.message);
  }

  #isSendable({ qos }: Outbound): boolean {
    if (!this.writable || (qos < 2 && this.#storing > 0)) return false;
    return qos === 0 || this.#unanswered < this.#limits.window;
  }

  #sendNow({ outbound, packetId: earlierId }: Queued): void {
    const { qos, tail, offset = -1, group } = outbound;
    outbound.onSent?.();
    if (qos === 0) {
      this.#port.send(outbound, 0, false);
      return;
    }
    // the client has answered while it waited here [MQTT-4.3.3-6]
    if (earlierId !== undefined && this.#inFlight.get(earlierId)?.state !== 'sent') return;
    const packetId = earlierId ?? this.#freeId();
    const isRepeated = earlierId !== undefined;
    const flight: InFlight = {
      packetId,
      qos,
      state: qos === 2 && !isRepeated ? 'storing' : 'sent',
      counts: true,
      shard: tail?.shard,
      offset,
      group,
      retained: tail === undefined && outbound.retain ? outbound.message.topic : undefined,
      copy: outbound.copy,
    };
    this.#inFlight.set(packetId, flight);
    this.#unanswered++;
    if (flight.state === 'sent') {
      if (!this.#port.send(outbound, packetId, isRepeated)) this.done(packetId);
      return;
    }
    this.#storing++;
    let isLater = false;
    this.#port.sending(flight, () => {
      if (this.#inFlight.get(packetId) !== flight) return; // the connection has ended meanwhile
      this.#storing--;
      flight.state = 'sent';
      if (!this.#port.send(outbound, packetId, isRepeated)) this.done(packetId);
      if (isLater) this.pump();
    });
    isLater = true;
  }

  /** [MQTT-2.2.1-4]; the window is smaller than the number of ids, so there is one. */
  #freeId(): number {
    do this.#lastId = (this.#lastId % 65_535) + 1;
    while (this.#inFlight.has(this.#lastId));
    return this.#lastId;
  }
}

/** What a queued message holds in memory, roughly and rather too much than too little. */
function weight({ topic, payload, properties }: Message): number {
  let bytes = 256 + topic.length + payload.length + (properties.correlationData?.length ?? 0);
  for (const [name, value] of properties.user ?? []) bytes += 64 + name.length + value.length;
  return bytes;
}

/** Bytes of its own, shared by all who queue the message: a view would keep the whole chunk it was read with. */
function ownCopy(message: Message): Message {
  const { correlationData, ...properties } = message.properties;
  // cheaper to copy than to remember
  if (correlationData === undefined && message.payload.length <= SMALL_BYTES)
    return { ...message, payload: Buffer.from(message.payload) };
  const known = copies.get(message);
  if (known !== undefined) return known;
  const copy: Message = {
    ...message,
    payload: Uint8Array.from(message.payload),
    properties:
      correlationData === undefined ? properties : { ...properties, correlationData: Uint8Array.from(correlationData) },
  };
  copies.set(message, copy);
  copies.set(copy, copy);
  return copy;
}

const SMALL_BYTES = 1024;
const copies = new WeakMap<Message, Message>();

import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { EMPTY_MAP, type LazyMap, withEntry } from '@robustmq/broker-common/internal/runtime';
import type { Shard } from '@robustmq/core';
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import type { GroupMembership, ShardOffset } from '../fanout/shared-group.ts';
import type { Delivery } from '../fanout/subscription.ts';
import type { RetainedMessage } from '../retained/retained-records.ts';
import { PacketIds } from './packet-ids.ts';

/**
 * A message for the client. It comes either from the live feed, or from another source (retained messages, `$SYS`), in
 * which case it has no position in a shard.
 */
export interface Outbound extends Pick<Delivery, 'message' | 'qos' | 'retain' | 'identifiers' | 'isRestored'> {
  readonly tail?: { readonly shard: Shard };
  readonly offset?: number;
  /** For a shared subscription: the group that takes the message over if this client disconnects. */
  readonly group?: GroupMembership;
  /** Called when it leaves the queue. From then on it is in flight, or done. */
  readonly onSent?: () => void;
  readonly copy?: RetainedMessage['copy'];
}

/** A message sent with QoS 1 or 2 whose exchange is not complete. */
export interface InFlight {
  readonly packetId: number;
  readonly qos: 1 | 2;
  /**
   * `storing`: its packet id is being stored with the session; `sent`: the client has not answered; `released`: the
   * client has the message, and has yet to release the id.
   */
  state: 'storing' | 'sent' | 'released';
  /** Whether the message counts against the client's receive maximum. */
  counts: boolean;
  /** The client has refused it, and its dead letter is not durable yet. */
  isRejected?: boolean;
  readonly shard: Shard | undefined;
  readonly offset: number;
  readonly group: GroupMembership | undefined;
  /** For a group's QoS 2 message that another member may be sending too: the group's id. */
  unclaimedIn?: string | undefined;
  /** In a persistent session: identifies the claim, so that it can be repeated. */
  claimToken?: string | undefined;
  /** For a retained message: its name. */
  readonly retained: string | undefined;
  /** Where the retained message is stored, since another message may replace it under that name. */
  readonly copy?: RetainedMessage['copy'];
  readonly isRestored?: Delivery['isRestored'] | undefined;
}

export interface OutboxLimits {
  /**
   * Messages that may be unacknowledged: the client's receive maximum, or our own limit if that is lower
   * [MQTT-3.3.4-9].
   */
  readonly window: number;
  /** Limits on the messages that wait for the socket or the window. */
  readonly maxBytes: number;
  readonly maxMessages: number;
}

export interface OutboxPort {
  /** False if the message was not sent after all (too large, expired). Its packet id is then free again. */
  deliver(outbound: Outbound, packetId: number, isRepeated: boolean): boolean;
  /**
   * Calls `then` once the packet id of a QoS 2 message is stored, because a client detects a duplicate by its id alone.
   * `isGranted` is false if the message's group has delivered it already.
   */
  sending(flight: InFlight, then: (isGranted: boolean) => void): void;
}

interface Queued {
  readonly outbound: Outbound;
  /** Set if it was sent under this id before. */
  readonly packetId: number | undefined;
}

/**
 * Outgoing messages for one client, in order. They are sent at once if the socket and window allow, otherwise from a
 * bounded queue.
 */
export class Outbox {
  readonly #limits: OutboxLimits;
  readonly #port: OutboxPort;
  readonly #ids: PacketIds;
  /** In the order in which they were sent. */
  #inFlight: LazyMap<number, InFlight> = EMPTY_MAP;
  /** The number of packet ids being stored. Later messages wait, so that messages of one name keep their order. */
  #storing = 0;
  /** How many in-flight messages count against the window. */
  #unacknowledged = 0;
  #queue: Queued[] = [];
  #head = 0;
  #bytes = 0;
  /** Whether the socket accepts more data. */
  writable = true;

  constructor(limits: OutboxLimits, port: OutboxPort, epoch = 0) {
    this.#ids = new PacketIds(epoch);
    this.#limits = limits;
    this.#port = port;
  }

  get queuedBytes(): number {
    return this.#bytes;
  }

  get queued(): number {
    return this.#queue.length - this.#head;
  }

  /**
   * The log positions of the messages that a group may reassign to other members. A message sent with QoS 2 cannot be
   * reassigned [MQTT-4.8.2-5].
   */
  open(group: GroupMembership): ShardOffset[] {
    const found: ShardOffset[] = [];
    for (const each of this.#inFlight.values())
      if (each.group === group && each.shard !== undefined && (each.qos === 1 || each.state === 'storing'))
        found.push({ shard: each.shard, offset: each.offset });
    return found.concat(this.unsent(group));
  }

  /**
   * Like {@link open}, but for use after the client has disconnected. The client had to acknowledge in order
   * [MQTT-4.6.0-2], so only the oldest message in flight can have caused its failure; later ones are not marked as
   * failed.
   */
  reassignableAfterDisconnect(group: GroupMembership): ShardOffset[] {
    const [oldest] = this.#inFlight.values();
    const found = this.open(group);
    const [first] = found;
    if (first !== undefined && oldest?.group === group && oldest.qos === 1) found[0] = { ...first, hasFailed: true };
    return found;
  }

  /** The log positions of the queued messages of a group, or of the client's own subscriptions. */
  unsent(group: GroupMembership | undefined): (ShardOffset & Pick<Outbound, 'isRestored'>)[] {
    const found: ReturnType<Outbox['unsent']> = [];
    for (const { outbound, packetId } of this.#queue.slice(this.#head)) {
      const { tail, offset, qos, isRestored } = outbound;
      if (outbound.group === group && packetId === undefined && tail !== undefined && offset !== undefined && qos > 0)
        found.push({ shard: tail.shard, offset, ...(isRestored && { isRestored }) });
    }
    return found;
  }

  queuedMessages(): Outbound[] {
    return this.#queue.slice(this.#head).map(({ outbound }) => outbound);
  }

  queuedNames(): string[] {
    return this.queuedMessages().map(({ message }) => message.topic);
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

  /** Sends or queues a message. The caller must have checked {@link hasRoom}. */
  take(outbound: Outbound): void {
    if (this.queued === 0 && this.#isSendable(outbound)) this.#sendNow({ outbound, packetId: undefined });
    else this.#push(outbound, undefined);
  }

  /**
   * Restores an in-flight message of an earlier connection. Its packet id stays reserved until the message is resent
   * with {@link again}, or completed.
   */
  restore(flight: Omit<InFlight, 'counts'>): void {
    this.#inFlight = withEntry(this.#inFlight, flight.packetId, { ...flight, counts: false });
  }

  /** Takes a packet id for a message that the caller sends itself. It does not count against the window. */
  reserve(qos: 1 | 2, shard: Shard | undefined, offset: number): InFlight {
    const packetId = this.#ids.next(this.#inFlight);
    const flight = { packetId, qos, state: 'sent', shard, offset, group: undefined, retained: undefined } as const;
    this.restore(flight);
    return { ...flight, counts: false };
  }

  /** Resends a message that an earlier connection had in flight, under the same id. */
  again(outbound: Outbound, packetId: number): void {
    this.#push(outbound, packetId);
    this.pump();
  }

  /** The client has the message and has released its id. */
  done(packetId: number): void {
    const flight = this.#inFlight.get(packetId);
    if (flight === undefined) return;
    this.#inFlight.delete(packetId);
    if (flight.counts) this.#unacknowledged--;
  }

  /** Sends what can be sent now. */
  pump(): void {
    for (
      let next = this.#queue[this.#head];
      next !== undefined && this.#isSendable(next.outbound);
      next = this.#queue[this.#head]
    ) {
      this.#head++;
      this.#bytes -= estimatedBytes(next.outbound.message);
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
    this.#unacknowledged = 0;
    this.#storing = 0;
  }

  #push(outbound: Outbound, packetId: number | undefined): void {
    this.#queue.push({ outbound: { ...outbound, message: ownCopy(outbound) }, packetId });
    this.#bytes += estimatedBytes(outbound.message);
  }

  #isSendable({ qos }: Outbound): boolean {
    if (!this.writable || (qos < 2 && this.#storing > 0)) return false;
    return qos === 0 || this.#unacknowledged < this.#limits.window;
  }

  #sendNow({ outbound, packetId: earlierId }: Queued): void {
    const { qos, tail, offset = -1, group } = outbound;
    outbound.onSent?.();
    if (qos === 0) {
      this.#port.deliver(outbound, 0, false);
      return;
    }
    // the client acknowledged it while it was queued [MQTT-4.3.3-6]
    if (earlierId !== undefined && this.#inFlight.get(earlierId)?.state !== 'sent') return;
    const packetId = earlierId ?? this.#ids.next(this.#inFlight);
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
      isRestored: outbound.isRestored,
    };
    this.#inFlight = withEntry(this.#inFlight, packetId, flight);
    this.#unacknowledged++;
    if (flight.state === 'sent') {
      if (!this.#port.deliver(outbound, packetId, isRepeated)) this.done(packetId);
      return;
    }
    this.#storing++;
    if (group !== undefined) flight.unclaimedIn = group.id;
    let isAsync = false;
    this.#port.sending(flight, (isGranted) => {
      if (this.#inFlight.get(packetId) !== flight) return; // the connection has ended meanwhile
      this.#storing--;
      flight.state = 'sent';
      if (!isGranted || !this.#port.deliver(outbound, packetId, isRepeated)) this.done(packetId);
      if (isAsync) this.pump();
    });
    isAsync = true;
  }
}

/** A generous estimate of the memory that a queued message uses. */
function estimatedBytes({ topic, payload, properties }: Message): number {
  let bytes = 256 + topic.length + payload.length + (properties.correlationData?.length ?? 0);
  for (const [name, value] of properties.user ?? []) bytes += 64 + name.length + value.length;
  return bytes;
}

/** A copy shared by all clients that queue the message. A view would pin the whole chunk that it was read in. */
function ownCopy({ message, tail }: Outbound): Message {
  if (message === lastCopied?.message) return lastCopied.copy;
  // A message from the log is offered to all its subscribers in a row. An entry in the map costs more than its copy.
  if (tail !== undefined && estimatedBytes(message) <= SMALL_MESSAGE_BYTES) {
    if (lastCopied === undefined) queueMicrotask(() => (lastCopied = undefined));
    lastCopied = { message, copy: copyOf(message) };
    return lastCopied.copy;
  }
  const known = owned.has(message) ? message : copies.get(message);
  if (known !== undefined) return known;
  const copy = copyOf(message);
  copies.set(message, copy);
  owned.add(copy);
  return copy;
}

function copyOf(message: Message): Message {
  const copy = { ...message, payload: unpooledCopy(message.payload) };
  const { correlationData } = message.properties;
  if (correlationData) copy.properties = { ...message.properties, correlationData: unpooledCopy(correlationData) };
  return copy;
}

const SMALL_MESSAGE_BYTES = 2048;
const copies = new WeakMap<Message, Message>();
/** Not in `copies`: a value that is its own key survives until a full garbage collection. */
const owned = new WeakSet<Message>();
let lastCopied: { readonly message: Message; readonly copy: Message } | undefined;

import { SubscriptionTrie } from '@robustmq/broker-common/internal/mqtt';
import type { CorkedWriter, QuicConnection, QuicStream } from '@robustmq/broker-common/internal/net';
import { topicFilterProblem } from '@robustmq/broker-common/internal/topics';
import type { Incoming, Outgoing } from '../codec/packet/packet.ts';
import { FAILURE } from '../session/session.ts';
import { sharedParts } from '../session/shared-filter.ts';

/**
 * Chooses the QUIC stream of each outgoing packet, as EMQX does: a reply uses the stream of its request, a message
 * uses the stream of its subscription, and all other packets use the control stream. Only data streams are recorded.
 */
export class StreamRoutes {
  readonly #connection: Pick<QuicConnection, 'control' | 'source'>;
  /** The stream of each reply that is due, by its type and packet id. */
  readonly #replies = new Map<string, QuicStream>();
  readonly #repliesDue = new WeakMap<QuicStream, number>();
  /** The streams that the client has ended, and whose packets have all been processed. */
  readonly #ended = new WeakSet<QuicStream>();
  /** Keyed by the filter as the client wrote it, because shared subscriptions may have the same filter. */
  readonly #subscriptions = new SubscriptionTrie<string, QuicStream>();
  /** The filters of the SUBSCRIBE that is being processed, with the streams to restore if they are refused. */
  #subscribing: readonly { readonly filter: string; readonly before: QuicStream | undefined }[] = [];

  constructor(connection: Pick<QuicConnection, 'control' | 'source'>) {
    this.#connection = connection;
  }

  /** Call it before the packet is handled. */
  received(packet: Incoming): void {
    const { source, control } = this.#connection;
    const stream = source === control ? undefined : source;
    if (packet.type === 'subscribe')
      this.#subscribing = packet.requests.map(({ filter }) => ({ filter, before: this.#route(filter, stream) }));
    else if (packet.type === 'unsubscribe') for (const filter of packet.filters) this.#route(filter, undefined);
    if (stream === undefined && this.#replies.size === 0) return;
    const key = replyKey(packet);
    if (key === undefined) return;
    this.#takeReply(key); // the client has repeated a request
    if (stream === undefined) return;
    this.#replies.set(key, stream);
    this.#addRepliesDue(stream, 1);
  }

  /** The client has ended the stream of the last chunk. We end our direction after the replies that are due. */
  sourceEnded(): void {
    const { source } = this.#connection;
    if (source === undefined) return;
    this.#ended.add(source);
    this.#addRepliesDue(source, 0);
  }

  /** The caller must write the packet immediately. Undefined if the client has not opened the control stream. */
  writerFor(packet: Outgoing): CorkedWriter | undefined {
    if (packet.type === 'suback') this.#undoRefused(packet.codes);
    const stream = packet.type === 'publish' ? this.#streamOfMessage(packet.topic) : this.#streamOfReply(packet);
    return (stream?.isWritable ? stream : this.#connection.control)?.writer;
  }

  /** @returns the previous stream of the subscription */
  #route(written: string, stream: QuicStream | undefined): QuicStream | undefined {
    const { filter } = sharedParts(written);
    if (filter === undefined || topicFilterProblem(filter) !== undefined) return undefined;
    return stream === undefined
      ? this.#subscriptions.delete(filter, written)
      : this.#subscriptions.set(filter, written, stream);
  }

  #undoRefused(codes: readonly number[]): void {
    const refused = this.#subscribing.filter((_, at) => (codes[at] ?? FAILURE) >= FAILURE);
    for (const { filter, before } of refused.reverse()) this.#route(filter, before);
    this.#subscribing = [];
  }

  /** Of several matching subscriptions the oldest stream wins, so that the messages of one name stay in order. */
  #streamOfMessage(topic: string): QuicStream | undefined {
    if (this.#subscriptions.size === 0) return undefined;
    let oldest: QuicStream | undefined;
    this.#subscriptions.match(topic, (_, stream) => {
      const isOpen = stream.isWritable && !this.#ended.has(stream);
      if (isOpen && (oldest === undefined || stream.id < oldest.id)) oldest = stream;
    });
    return oldest;
  }

  #streamOfReply(packet: Outgoing): QuicStream | undefined {
    if (this.#replies.size === 0) return undefined;
    return this.#takeReply('packetId' in packet ? `${packet.type} ${packet.packetId}` : packet.type);
  }

  #takeReply(key: string): QuicStream | undefined {
    const stream = this.#replies.get(key);
    if (stream === undefined) return undefined;
    this.#replies.delete(key);
    this.#addRepliesDue(stream, -1);
    return stream;
  }

  #addRepliesDue(stream: QuicStream, change: number): void {
    const due = (this.#repliesDue.get(stream) ?? 0) + change;
    this.#repliesDue.set(stream, due);
    // later, because the last reply has not been written yet
    if (due === 0 && this.#ended.has(stream)) queueMicrotask(() => stream.end());
  }
}

/** The type and packet id of the reply to this packet, if it gets one. */
function replyKey(packet: Incoming): string | undefined {
  switch (packet.type) {
    case 'publish':
      return packet.qos === 0 ? undefined : `${packet.qos === 1 ? 'puback' : 'pubrec'} ${packet.packetId}`;
    case 'pubrec':
      return packet.reason >= FAILURE ? undefined : `pubrel ${packet.packetId}`;
    case 'pubrel':
      return `pubcomp ${packet.packetId}`;
    case 'subscribe':
      return `suback ${packet.packetId}`;
    case 'unsubscribe':
      return `unsuback ${packet.packetId}`;
    case 'pingreq':
      return 'pingresp';
    default:
      return undefined;
  }
}

import type { Duplex } from 'node:stream';
import { ClientSocket } from '@robustmq/broker-common/internal/net';
import type { Clock, Timer } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { Framer } from '../codec/framer.ts';
import type { Version } from '../codec/packet/connect.ts';
import { writePacket } from '../codec/packet/packet.ts';
import type { Publish } from '../codec/packet/publish.ts';
import {
  DISCONNECT,
  decodePublishHead,
  decodeServerPacket,
  type MessagePacket,
  PINGREQ,
  type ServerPacket,
} from './client-codec.ts';

/** The largest packet that MQTT can encode. */
export const MAX_MQTT_PACKET_BYTES = 268_435_460;
/** The name and the packet id of a PUBLISH are within its first bytes. */
const MAX_HEAD_BYTES = 2 + 65_535 + 2;
/** How much of an oversized message its dead letter keeps. */
const KEPT_BYTES = 4096;
/** No further message is sent while more than this waits for the socket. */
const MAX_BACKLOG_BYTES = 262_144;
/** The slowest link on which a large message is not mistaken for silence: 64 kbit/s. */
export const MIN_BYTES_PER_MS = 8;

export interface LinkEvents {
  packet(packet: ServerPacket): void;
  /** A PUBLISH that is above the size limit or cannot be decoded. Its payload is raw, and may be cut short. */
  unreadable(head: Publish, reason: 'too_large' | 'invalid', why: string): void;
  drained(): void;
  /** Called at most once, and not after `close`. `isByPeer`: the other side ended the connection. */
  lost(why: string, isByPeer: boolean): void;
}

export interface LinkOptions {
  readonly clock: Clock;
  readonly version: Version;
  readonly maxPacketBytes: number;
}

/** A bridge's connection to the other broker: framing, flow control and keep alive. */
export class RemoteLink {
  readonly #socket: ClientSocket;
  readonly #options: LinkOptions;
  readonly #events: LinkEvents;
  readonly #framer = new Framer(MAX_MQTT_PACKET_BYTES);
  /** The remaining bytes of an oversized packet. */
  #bytesToSkip = 0;
  #receivedAt: number;
  /** When the slowest link would have transferred the largest recent packet. */
  #transferredAt = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(stream: Duplex, options: LinkOptions, events: LinkEvents) {
    this.#socket = new ClientSocket(stream);
    this.#options = options;
    this.#events = events;
    this.#framer.onlyConnect = false;
    this.#receivedAt = options.clock.monotonic();
    stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    stream.on('drain', () => this.#isClosed || events.drained());
    stream.on('error', (error) => this.#lose(socketErrorText(error), true));
    stream.on('close', () => this.#lose('the other broker closed the connection', true));
  }

  get isWritable(): boolean {
    return this.#socket.backlog <= MAX_BACKLOG_BYTES;
  }

  send(packet: MessagePacket): void {
    const { clock, version } = this.#options;
    const bytes = writePacket(this.#socket.writer, packet, version);
    if (bytes > 4096) this.#transferredAt = Math.max(this.#transferredAt, clock.monotonic() + bytes / MIN_BYTES_PER_MS);
  }

  write(packet: Uint8Array): void {
    this.#socket.writer.write(packet);
  }

  setPaused(isPaused: boolean): void {
    if (this.#socket.setPaused(isPaused)) this.#receivedAt = this.#options.clock.monotonic();
  }

  /** Pings twice in each interval, and gives the link up after 1.5 intervals of silence. */
  keepAlive(intervalMs: number): void {
    const { clock } = this.#options;
    this.#timer = clock.timer(intervalMs / 2, () => {
      const silentMs = clock.monotonic() - Math.max(this.#receivedAt, this.#transferredAt);
      if (silentMs >= 1.5 * intervalMs && !this.#socket.isPaused)
        return this.#lose(`the other broker sent nothing for ${Math.round(silentMs / 1000)} s`, false);
      this.write(PINGREQ);
      this.keepAlive(intervalMs);
    });
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    this.write(DISCONNECT);
    this.#socket.writer.flush();
    this.#socket.destroy();
  }

  #lose(why: string, isByPeer: boolean): void {
    if (this.#isClosed) return;
    this.close();
    this.#events.lost(why, isByPeer);
  }

  #onData(chunk: Buffer): void {
    const { clock, maxPacketBytes } = this.#options;
    const framer = this.#framer;
    this.#receivedAt = clock.monotonic();
    const skipped = Math.min(this.#bytesToSkip, chunk.length);
    this.#bytesToSkip -= skipped;
    framer.push(chunk.subarray(skipped));
    try {
      for (let body = framer.next(); body !== undefined && !this.#isClosed; body = framer.next())
        if (body.length > maxPacketBytes) this.#onOversized(body);
        else this.#onPacket(framer.firstByte, body);
      if (this.#isClosed || framer.expected <= maxPacketBytes || framer.pending < MAX_HEAD_BYTES) return;
      this.#bytesToSkip = framer.expected - framer.pending;
      this.#onOversized(framer.abandon());
    } catch (error) {
      this.#lose(`invalid data from the other broker: ${errorMessage(error)}`, false);
    }
  }

  /** A PUBLISH that cannot be decoded would return on each connection, so it is acknowledged too. */
  #onPacket(firstByte: number, body: Uint8Array): void {
    let packet: ServerPacket;
    try {
      packet = decodeServerPacket(firstByte, body, this.#options.version);
    } catch (error) {
      if (firstByte >> 4 !== 3) throw error;
      this.#events.unreadable(decodePublishHead(firstByte, body), 'invalid', errorMessage(error));
      return;
    }
    this.#events.packet(packet);
  }

  /** The broker would send the message again on each connection, so it is acknowledged without being read. */
  #onOversized(head: Uint8Array): void {
    const { firstByte } = this.#framer;
    if (firstByte >> 4 !== 3) throw new Error('a packet above maxPacketBytes');
    this.#events.unreadable(decodePublishHead(firstByte, head, KEPT_BYTES), 'too_large', 'above maxPacketBytes');
  }
}

/** A failure to connect to each of a name's addresses has no message of its own. */
function socketErrorText(error: Error): string {
  return errorMessage(error instanceof AggregateError ? error.errors[0] : error).trim();
}

import { createHash } from 'node:crypto';
import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { filterMatches } from '@robustmq/broker-common/internal/topics';
import type { Version } from '../codec/packet/connect.ts';
import type { Publish } from '../codec/packet/publish.ts';
import { isLoopMark } from './loop-marks.ts';

/** The limit on retained names. Further names are not tracked, and their messages may be repeated. */
const MAX_NAMES = 1_000_000;

interface Entry {
  /** Digests of the value on this broker, and of the last one sent on this connection. */
  here?: number | undefined;
  sent?: number | undefined;
  /** `sent` is newer than `here`. */
  isAhead?: boolean;
  wasReceived?: boolean;
  /** The other broker's value has replaced ours here, on this connection or an earlier one. */
  wasReplaced?: boolean;
  /** The other broker has sent its value, and nothing of ours has crossed it. */
  isSettled?: boolean;
  wasReplayed?: boolean;
  /** `sent` is a deletion, and no value has arrived since it went out. It is `delayed` if it waited for the queue. */
  deletion?: 'sent' | 'delayed' | undefined;
  isTwoWay?: boolean;
}

/** A subscription that was repeated to get the other broker's retained messages. */
export interface Replay {
  readonly filters: readonly string[];
  /** Whether the first message of a name is taken for the replayed one even if the name is new on this connection. */
  readonly isExpected: boolean;
}

/**
 * What one connection knows about each retained name while the two sides are brought up to date, so that neither gets
 * a value twice or an older one. Names are those on this broker. It does no I/O.
 */
export class RetainedLedger {
  replay: Replay | undefined;
  /** Rises with the first message of each name, so it stands still once a replay has ended. */
  arrivals = 0;
  hasSent = false;
  /** A value of ours was replaced by one that may be older. Only another replay shows which the other broker has. */
  isInDoubt = false;
  /** What the other broker has queued during the outage may still be arriving. */
  isDraining = false;
  #hasDelayed = false;
  readonly #version: Version;
  readonly #entries = new Map<string, Entry>();

  constructor(version: Version) {
    this.#version = version;
  }

  /** A deletion leaves nothing to replay, so it waits for the queue. What arrives before it goes out is older. */
  get holdsBack(): boolean {
    return this.isDraining && this.#hasDelayed;
  }

  /** This broker had the message when the connection began. */
  found(message: Message): void {
    this.#entryOf(message.topic).here ??= this.#digestOf(message);
  }

  sent(packet: Publish, isTwoWay: boolean): void {
    const entry = this.#entryOf(packet.topic);
    this.hasSent = true;
    entry.sent = this.#digestOf(packet);
    entry.isTwoWay = isTwoWay;
    entry.deletion = packet.payload.length === 0 ? 'sent' : undefined;
    // a repeated one does not wait, so that short connections make progress too
    if (entry.deletion && isTwoWay && this.isDraining && !packet.dup) {
      entry.deletion = 'delayed';
      this.#hasDelayed = true;
    }
    entry.isAhead = true;
    entry.isSettled = false;
    // a replay that is under way still brings the previous value
    if (this.replay === undefined && !entry.wasReceived) entry.here = entry.sent;
  }

  /**
   * `hasReturned`: the message has this cluster's loop mark.
   * @returns whether to store it
   */
  received(name: string, packet: Publish, hasReturned: boolean): boolean {
    const entry = this.#entryOf(name);
    const digest = this.#digestOf(packet);
    const isReplayed =
      !entry.wasReplayed && this.replay?.filters.some((one) => filterMatches(one, packet.topic)) === true;
    if (isReplayed || !entry.wasReceived) this.arrivals++;
    entry.wasReplayed ||= isReplayed;
    const isKnown = this.replay?.isExpected || entry.wasReceived || entry.sent !== undefined;
    const isRepeated = isReplayed && isKnown && packet.properties.messageExpiry === undefined;
    if (digest === entry.here && (hasReturned || isRepeated)) {
      entry.isSettled = true;
      return false;
    }
    // A value of our own that differs is outdated, unless it has crossed one from the other broker or we have none.
    const hasCrossed = entry.wasReplaced === true && digest === entry.sent;
    if (hasReturned && !(isReplayed && (hasCrossed || entry.here === undefined))) return false;
    // MQTT does not mark replayed messages, so a live one can have been taken for the replayed one
    const mayBeReplayed = isReplayed || (this.replay !== undefined && digest === entry.here);
    const isInDoubt = mayBeReplayed && entry.isAhead === true && digest !== entry.sent;
    this.isInDoubt ||= isInDoubt;
    entry.here = digest;
    if (entry.deletion !== 'delayed' || !this.isDraining) entry.deletion = undefined;
    entry.isAhead = false;
    entry.wasReceived = true;
    entry.wasReplaced = true;
    entry.isSettled = !isInDoubt && (entry.wasReplayed || entry.sent === undefined);
    return true;
  }

  /** What was sent from the backlog may no longer be the value here, if an earlier connection brought another. */
  async compareSent(forEachStored: (visit: (message: Message) => void) => Promise<void>): Promise<void> {
    const compared = new Map<string, { entry: Entry; sent: number; here?: number }>();
    for (const [name, entry] of this.#entries)
      if (entry.sent !== undefined && entry.isTwoWay) compared.set(name, { entry, sent: entry.sent });
    if (compared.size === 0) return;
    await forEachStored((message) => {
      const one = compared.get(message.topic);
      if (one !== undefined) one.here = this.#digestOf(message);
    });
    for (const { entry, sent, here } of compared.values()) {
      if (entry.wasReceived || entry.sent !== sent || here === (entry.deletion ? undefined : sent)) continue;
      entry.here = here;
      entry.wasReplaced = true;
    }
  }

  /** Expects each name once more. The other broker must have answered what was sent. */
  restartReplay(): void {
    this.isInDoubt = false;
    for (const entry of this.#entries.values()) {
      entry.wasReplayed = false;
      if (entry.isAhead) entry.here = entry.sent;
    }
  }

  /** Whether this retained message came from the other broker, where a deletion of ours has since removed it. */
  isDeleted(message: Message): boolean {
    const entry = this.#entries.get(message.topic);
    if (entry?.deletion === undefined || entry.wasReplayed) return false;
    return entry.wasReplaced === true && entry.here === this.#digestOf(message);
  }

  /** Whether the other broker may lack this retained message. */
  isMissing(message: Message): boolean {
    const entry = this.#entries.get(message.topic);
    return entry === undefined || (!entry.isSettled && entry.sent !== this.#digestOf(message));
  }

  #entryOf(name: string): Entry {
    const entry = this.#entries.get(name) ?? {};
    if (this.#entries.size < MAX_NAMES) this.#entries.set(name, entry);
    return entry;
  }

  /** Covers what the link carries unchanged. */
  #digestOf({ payload, properties }: Message | Publish): number {
    const { contentType, responseTopic, correlationData = '', user = [] } = properties;
    const digest = createHash('sha1').update(payload);
    if (this.#version === 5)
      digest
        .update(JSON.stringify([contentType, responseTopic, user.filter((one) => !isLoopMark(one))]))
        .update(correlationData);
    return digest.digest().readUIntBE(0, 6);
  }
}

import type { Clock, Random } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { Catalog } from './catalog.ts';
import type { Entry } from './entries.ts';
import type { EntryUpdate, PeerRequests, Peers } from './peers.ts';

/** Entries per message to another node. */
const ENTRIES_PER_MESSAGE = 200;
/** Less than the time for which a starting node waits. */
const RESYNC_MS = 2500;
const RETRY_MS = 50;

/** The ordered stream of updates to one other node. After any failure a new stream starts with the full state. */
interface OutgoingStream {
  readonly stream: string;
  index: number;
  readonly waiting: EntryUpdate[];
  /** Resolves when all waiting updates have been sent or have failed. */
  sent: Promise<void>;
}

interface IncomingStream {
  stream: string;
  index: number;
  readonly keys: Set<string>;
  /** Keys from an earlier stream that the current one has not repeated yet. */
  stale: Set<string>;
}

/** In-memory queues and their bindings: this node's own, and copies of those on other nodes. */
export class MemoryEntries {
  readonly #catalog: Catalog;
  readonly #peers: Peers | undefined;
  readonly #random: Random;
  readonly #localEntries = new Map<string, Entry>();
  readonly #outgoing = new Map<number, OutgoingStream>();
  readonly #incoming = new Map<number, IncomingStream>();

  constructor(catalog: Catalog, peers: Peers | undefined, random: Random) {
    this.#catalog = catalog;
    this.#peers = peers;
    this.#random = random;
  }

  own(key: string): Entry | undefined {
    return this.#localEntries.get(key);
  }

  /** Takes effect locally at once; {@link broadcast} sends it to the other nodes. */
  set(key: string, entry: Entry | undefined): void {
    if (entry !== undefined) this.#localEntries.set(key, entry);
    else if (!this.#localEntries.delete(key)) return;
    for (const { waiting } of this.#outgoing.values()) waiting.push([key, entry ?? null]);
    this.#catalog.set(key, entry);
  }

  /** Resolves when every responsive node has received all changes so far. */
  async broadcast(): Promise<void> {
    const peers = this.#peers;
    if (peers !== undefined)
      await Promise.all(peers.reachable().map((node) => peers.isUnresponsive(node) || this.#send(node)));
  }

  /** Sends the full state to a node that has just started. */
  async resync(node: number, clock: Clock): Promise<void> {
    this.#outgoing.delete(node);
    // calls fail until the connection to its previous process is replaced
    for (const until = clock.monotonic() + RESYNC_MS; ; await sleep({ clock }, RETRY_MS)) {
      await this.#send(node);
      if (this.#outgoing.has(node) || clock.monotonic() >= until) return;
    }
  }

  /**
   * Called periodically. Drops the queues of nodes that are down, and resends this node's entries to any node that has
   * dropped them.
   */
  async check(): Promise<void> {
    const up = this.#peers?.reachable() ?? [];
    for (const node of this.#outgoing.keys()) if (!up.includes(node)) this.#outgoing.delete(node);
    for (const [node, { keys }] of this.#incoming) {
      if (up.includes(node)) continue;
      this.#incoming.delete(node);
      for (const key of keys) this.#catalog.set(key, undefined);
    }
    await Promise.all(up.map((node) => this.#send(node, true)));
  }

  receive({ stream, index, news }: Parameters<PeerRequests['news']>[0], from: number): boolean {
    const incoming = this.#incoming.get(from) ?? { stream, index: 0, keys: new Set(), stale: new Set() };
    if (index > 0 && (incoming.stream !== stream || incoming.index !== index)) return false;
    this.#incoming.set(from, incoming);
    incoming.stream = stream;
    incoming.index = index + 1;
    const set = (key: string, entry: Entry | null): void => {
      incoming.stale.delete(key);
      if (entry === null) incoming.keys.delete(key);
      else incoming.keys.add(key);
      this.#catalog.set(key, entry ?? undefined);
    };
    for (const item of news) {
      if (item === 'begin') incoming.stale = new Set(incoming.keys);
      else if (item === 'end') for (const key of incoming.stale) set(key, null);
      else set(...item);
    }
    return true;
  }

  #send(node: number, evenIfEmpty = false): Promise<void> {
    const outgoing = this.#outgoing.get(node) ?? this.#begin(node);
    const isCurrent = (): boolean => this.#outgoing.get(node) === outgoing;
    const sendWaiting = async (): Promise<void> => {
      // exclude later changes, or under constant change this would never finish
      let pages = Math.max(Math.ceil(outgoing.waiting.length / ENTRIES_PER_MESSAGE), evenIfEmpty ? 1 : 0);
      for (; pages > 0 && isCurrent(); pages--) {
        const body = {
          stream: outgoing.stream,
          index: outgoing.index++,
          news: outgoing.waiting.splice(0, ENTRIES_PER_MESSAGE),
        };
        const isAccepted = await this.#peers?.call(node, 'news', body).catch(() => false);
        if (!isAccepted && isCurrent()) this.#outgoing.delete(node);
      }
    };
    outgoing.sent = outgoing.sent.then(sendWaiting);
    return outgoing.sent.then(() => (isCurrent() || this.#peers?.isUnresponsive(node) ? undefined : this.#send(node)));
  }

  #begin(node: number): OutgoingStream {
    const waiting: EntryUpdate[] = ['begin', ...this.#localEntries, 'end'];
    const outgoing = { stream: this.#random.uuid(), index: 0, waiting, sent: Promise.resolve() };
    this.#outgoing.set(node, outgoing);
    return outgoing;
  }
}

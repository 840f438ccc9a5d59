import { DueTimes, type StateRecord } from '@robustmq/broker-common/internal/state';
import type { ReceiveCommand } from './commands.ts';
import {
  readRecord,
  readSession,
  type StoredFilter,
  type StoredFlight,
  type StoredSession,
  type StoredShardOffset,
} from './records.ts';

/** Additional state that only a few sessions have besides their row. */
export interface SessionExtras {
  readonly filters: Map<string, StoredFilter>;
  readonly received: Set<number>;
  readonly flights: Map<number, StoredFlight>;
  /** By topic id and shard: the first QoS 2 message that was not sent. */
  readonly done: Map<string, StoredShardOffset>;
}

/** Due times are indexed only within this horizon. All rows are scanned once per horizon. */
const HORIZON_MS = 3_600_000;
/** The position of the due time in a row, after `RM`, version, kind and `{"due":`. */
const DUE_TIME_POSITION = 11;
/** The key prefix of a due will's row. No client id has a control character. */
const WILL_PREFIX = '\u0001';
/** Matches the session's user in an encoded row. Quotes within strings are escaped, so nothing else matches. */
const USER_PATTERN = /"user":("(?:[^"\\]|\\.)*")/;
const FILTER_PATTERN = /"filter":"([^"\\]*)"/g;

/**
 * The sessions of one shard of `__sessions`, built from its records. Most are offline, and stay encoded until their
 * client reconnects: a million take 0.3 GB.
 */
export class Sessions {
  /** Not stored: the connection that currently holds each session. */
  readonly connections: Map<string, string> = new Map();
  /**
   * In a cluster: each client's newest connection during a takeover. It is either waiting for an older connection to
   * leave, or arrived during that wait.
   */
  readonly newest: Map<string, string> = new Map();
  /** Not stored: by client and packet id, the callers waiting for a QoS 2 message that is being published. */
  readonly receiving: Map<string, Map<number, ReceiveCommand['to'][]>> = new Map();
  /** Not stored: rows of due wills whose transaction is running. */
  readonly publishingWills: Set<string> = new Set();
  /** Whether the records have included a persistent session. */
  hasEverKept = false;
  readonly #due = new DueTimes<string>();
  /** The bytes of each row, one character per byte. */
  readonly #rows = new Map<string, string>();
  readonly #extras = new Map<string, SessionExtras>();
  #horizon = 0;
  #wills = 0;
  #keptCount = 0;

  get size(): number {
    return this.#rows.size;
  }

  /** The number of persistent sessions. */
  get keptCount(): number {
    return this.#keptCount;
  }

  apply(record: StateRecord): void {
    const read = readRecord(record);
    const { client } = read;
    if (read.kind === 'session') {
      if (isKept(this.#rows.get(client))) this.#keptCount--;
      if (read.value === null) {
        this.#rows.delete(client);
        this.#due.delete(client);
        return;
      }
      const row = Buffer.from(read.value.buffer, read.value.byteOffset, read.value.length).toString('latin1');
      this.#rows.set(client, row);
      if (isKept(row)) this.#keptCount++;
      this.hasEverKept ||= this.#keptCount > 0;
      this.#schedule(client, row);
      return;
    }
    const extras = this.#extras.get(client) ?? {
      filters: new Map(),
      received: new Set(),
      flights: new Map(),
      done: new Map(),
    };
    this.#extras.set(client, extras);
    if (read.kind === 'received') {
      if (read.isThere) extras.received.add(read.packetId);
      else extras.received.delete(read.packetId);
    } else if (read.kind === 'flight') put(extras.flights, read.packetId, read.flight);
    else if (read.kind === 'filter') put(extras.filters, read.name, read.filter);
    else {
      extras.done.clear();
      for (const place of read.places) extras.done.set(shardOf(place), place);
    }
    const { filters, received, flights, done } = extras;
    if (filters.size + received.size + flights.size + done.size === 0) this.#extras.delete(client);
  }

  get(client: string): StoredSession | undefined {
    const row = this.#rows.get(client);
    return row === undefined ? undefined : readSession(client, Buffer.from(row, 'latin1'));
  }

  extras(client: string): SessionExtras | undefined {
    return this.#extras.get(client);
  }

  /** When the next session is due, or the next scan. */
  get next(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : Math.min(this.#due.next, this.#horizon);
  }

  /** Removes and returns a client whose row is due. */
  takeDue(now: number): string | undefined {
    // take woken sessions first, because a scan overwrites their due times
    const client = this.#due.take(now);
    if (client !== undefined || now < this.#horizon) return client;
    this.scan(now);
    return this.#due.take(now);
  }

  /** Scans all rows for sessions that are due within the horizon. */
  scan(now: number): void {
    this.#horizon = now + HORIZON_MS;
    for (const [client, row] of this.#rows) this.#schedule(client, row);
  }

  /** Schedules the session, regardless of the due time in its row. */
  wake(client: string, at: number): void {
    this.#due.set(client, at);
  }

  /** Yields the clients that were still connected according to the last records in the log. */
  *connectedAtEnd(): Iterable<string> {
    for (const [client, row] of this.#rows) if (row.startsWith('null', DUE_TIME_POSITION)) yield client;
  }

  /** Returns a key for a due will that no row uses and that `isAcceptable` accepts. */
  newWillId(now: number, isAcceptable: (id: string) => boolean): string {
    for (;;) {
      const id = `${WILL_PREFIX}${now}.${++this.#wills}`;
      if (!this.#rows.has(id) && isAcceptable(id)) return id;
    }
  }

  /** Keys of the rows that may hold a due will. */
  *willIds(): Iterable<string> {
    for (const id of this.#rows.keys()) if (id.startsWith(WILL_PREFIX)) yield id;
  }

  /** Clients whose session belongs to one of these users. No row is decoded for this. */
  *ownedBy(matchesUser: (user: string) => boolean): Iterable<string> {
    const known = new Map<string, boolean>();
    for (const [client, row] of this.#rows) {
      const user = USER_PATTERN.exec(row)?.[1];
      if (user === undefined) continue;
      if (!known.has(user)) known.set(user, matchesUser(JSON.parse(Buffer.from(user, 'latin1').toString())));
      if (known.get(user) === true) yield client;
    }
  }

  /** Clients with a persistent session whose id contains `search`. */
  *kept(search: string, isOwnerless = false): Iterable<string> {
    for (const [client, row] of this.#rows)
      if (client.includes(search) && !(isOwnerless && USER_PATTERN.test(row)) && isKept(row)) yield client;
  }

  /** The topic filters of all sessions, except some that have escaped characters. No row is decoded for this. */
  *filters(): Iterable<readonly [client: string, filter: string]> {
    for (const [client, row] of this.#rows)
      for (const [, filter = ''] of row.matchAll(FILTER_PATTERN)) yield [client, filter];
    for (const [client, { filters }] of this.#extras) for (const { filter } of filters.values()) yield [client, filter];
  }

  #schedule(client: string, row: string): void {
    const due = Number.parseInt(row.slice(DUE_TIME_POSITION, DUE_TIME_POSITION + 16), 10);
    if (due <= this.#horizon) this.#due.set(client, due);
    else this.#due.delete(client);
  }
}

export function shardOf([topicId, shard]: StoredShardOffset): string {
  return `${topicId}/${shard}`;
}

function isKept(row: string | undefined): boolean {
  return row !== undefined && !row.includes('"isBrief":true');
}

function put<K, V>(map: Map<K, V>, key: K, value: V | null): void {
  if (value === null) map.delete(key);
  else map.set(key, value);
}

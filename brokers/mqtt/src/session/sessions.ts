import { DueTimes, type StateRecord } from '@robustmq/broker-common';
import type { ReceiveCommand } from './commands.ts';
import {
  readRecord,
  readSession,
  type StoredFilter,
  type StoredFlight,
  type StoredPlace,
  type StoredSession,
} from './records.ts';

/** What few sessions have beside their row. */
export interface Extras {
  readonly filters: Map<string, StoredFilter>;
  readonly received: Set<number>;
  readonly flights: Map<number, StoredFlight>;
  /** By topic id and shard: the first message of QoS 2 that was not sent. */
  readonly done: Map<string, StoredPlace>;
}

/** Due times are kept for what is due so soon; all others are looked through once in that time. */
const HORIZON_MS = 3_600_000;
/** Where the due time stands in a row, behind `RM`, version, kind and `{"due":`. */
const DUE_AT = 11;
/** Begins the key of a due will's row. No client id has a control character. */
const WILL_PREFIX = '\u0001';
/** The owner in an encoded row. Quotes within strings are escaped, so nothing else matches. */
const USER = /"user":("(?:[^"\\]|\\.)*")/;

/** The sessions of one shard of `__sessions`, as its records say. Most are away, and stay encoded until their client comes back: a million take 0.3 GB. */
export class Sessions {
  /** Not stored: the connection that has a session now. */
  readonly connections: Map<string, string> = new Map();
  /** In a cluster: the newest connection of a client that waits until an older one has gone, or came meanwhile. */
  readonly newest: Map<string, string> = new Map();
  /** Not stored: by client and packet id, who waits for a message of QoS 2 that is being published. */
  readonly receiving: Map<string, Map<number, ReceiveCommand['to'][]>> = new Map();
  /** Not stored: rows of due wills whose transaction is running. */
  readonly publishingWills: Set<string> = new Set();
  readonly #due = new DueTimes<string>();
  /** The bytes of each row, a character a byte. */
  readonly #rows = new Map<string, string>();
  readonly #extras = new Map<string, Extras>();
  #horizon = 0;
  #wills = 0;

  get size(): number {
    return this.#rows.size;
  }

  apply(record: StateRecord): void {
    const read = readRecord(record);
    const { client } = read;
    if (read.kind === 'session') {
      if (read.value === null) {
        this.#rows.delete(client);
        this.#due.delete(client);
        return;
      }
      const row = Buffer.from(read.value.buffer, read.value.byteOffset, read.value.length).toString('latin1');
      this.#rows.set(client, row);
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

  extras(client: string): Extras | undefined {
    return this.#extras.get(client);
  }

  /** When somebody is due, or the others have to be looked through. */
  get next(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : Math.min(this.#due.next, this.#horizon);
  }

  /** A client whose row is due; it is out of the list then. */
  takeDue(now: number): string | undefined {
    // first those that were woken: a look replaces their times
    const client = this.#due.take(now);
    if (client !== undefined || now < this.#horizon) return client;
    this.look(now);
    return this.#due.take(now);
  }

  /** Finds what is due soon. */
  look(now: number): void {
    this.#horizon = now + HORIZON_MS;
    for (const [client, row] of this.#rows) this.#schedule(client, row);
  }

  /** Whatever the row says. */
  wake(client: string, at: number): void {
    this.#due.set(client, at);
  }

  /** Clients whose connection was there when the log ended. */
  *left(): Iterable<string> {
    for (const [client, row] of this.#rows) if (row.startsWith('null', DUE_AT)) yield client;
  }

  /** A key that no row has. */
  newWillId(now: number): string {
    for (;;) {
      const id = `${WILL_PREFIX}${now}.${++this.#wills}`;
      if (!this.#rows.has(id)) return id;
    }
  }

  /** Keys of the rows that may hold a due will. */
  *willIds(): Iterable<string> {
    for (const id of this.#rows.keys()) if (id.startsWith(WILL_PREFIX)) yield id;
  }

  /** Clients whose session belongs to one of these users. No row is decoded for it. */
  *ownedBy(isMeant: (user: string) => boolean): Iterable<string> {
    const known = new Map<string, boolean>();
    for (const [client, row] of this.#rows) {
      const user = USER.exec(row)?.[1];
      if (user === undefined) continue;
      if (!known.has(user)) known.set(user, isMeant(JSON.parse(Buffer.from(user, 'latin1').toString())));
      if (known.get(user) === true) yield client;
    }
  }

  /** Clients with this in their id whose session outlives their connection. */
  *kept(search: string): Iterable<string> {
    for (const [client, row] of this.#rows)
      if (client.includes(search) && !row.includes('"isBrief":true')) yield client;
  }

  #schedule(client: string, row: string): void {
    const due = Number.parseInt(row.slice(DUE_AT, DUE_AT + 16), 10);
    if (due <= this.#horizon) this.#due.set(client, due);
    else this.#due.delete(client);
  }
}

export function shardOf([topicId, shard]: StoredPlace): string {
  return `${topicId}/${shard}`;
}

function put<K, V>(map: Map<K, V>, key: K, value: V | null): void {
  if (value === null) map.delete(key);
  else map.set(key, value);
}

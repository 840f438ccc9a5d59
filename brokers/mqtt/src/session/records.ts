/**
 * What `__sessions` holds, by client id. Keys are a letter and the parts, joined by U+0000; values are rows as in Meta.
 *
 *     s client              the session: how long it is kept, its will, where it stands, its first filters
 *     s U+0001 number       a will that is due and not yet published (due-wills.ts)
 *     f client, filter      each further filter
 *     i client, packet id   a message of QoS 2 from the client: stored, and not released
 *     u client, packet id   a message that is being sent to it with QoS 2
 *     d client              how far it has been sent messages of QoS 2
 */
import type { RetainedMessage, StateRecord } from '@robustmq/broker-common';
import { type Principal, type RowCodec, rowCodec, StorageError } from '@robustmq/core';

const SEPARATOR = '\u0000';

/** A place in a log: topic id, shard, offset. */
export type StoredPlace = readonly [topicId: string, shard: number, offset: number];

export interface StoredWill {
  readonly topic: string;
  readonly qos: 0 | 1 | 2;
  readonly retain: boolean;
  /** When it was given, wall time in ms. */
  readonly timestamp: number;
  /** Seconds from the end of the connection. */
  readonly delay: number;
  /** Base64, as `correlationData` in the properties. */
  readonly payload: string;
  readonly properties: Readonly<Record<string, unknown>>;
  /** Whose rights it is published with. Earlier releases stored none: their wills are published unchecked. */
  readonly author?: Principal;
  /** Set once it is due, if its session has a subscription with No Local: its record must say whose it is. */
  readonly isNoLocal?: true;
}

/** As the client wrote it, `$share/name/` included. */
export interface StoredFilter {
  readonly filter: string;
  readonly qos: 0 | 1 | 2;
  readonly noLocal?: true;
  readonly retainAsPublished?: true;
  readonly identifier?: number;
  /** The record filter. */
  readonly where?: string;
  /** Where it begins, in the shards in which its client had a backlog when it subscribed. */
  readonly since?: readonly StoredPlace[];
}

/** Where a message lies that is on its way to a client: in a user's log, or among the retained ones, by its name. */
export interface StoredSource {
  readonly place?: StoredPlace;
  readonly retained?: string;
  /** Which message of that name it was. Earlier releases stored only the name. */
  readonly copy?: RetainedMessage['copy'];
}

/** Where a client stands in the log. */
export interface Standing {
  /** In each shard that it reads, the first message that it was not sent. */
  readonly next: readonly StoredPlace[];
  /** The same for each shared subscription, by the filter as the client wrote it. */
  readonly groups?: Readonly<Record<string, readonly StoredPlace[]>> | undefined;
  /** Filters whose retained messages have not all been sent. */
  readonly retainedOwed?: readonly string[] | undefined;
  /** Retained messages are sent in the order of their names: this filter's were sent up to and including this name. */
  readonly retainedSent?: { readonly filter: string; readonly name: string } | undefined;
  /** Sent with QoS 1 and not acknowledged, in order. */
  readonly sent: readonly ({ readonly packetId: number } & StoredSource)[];
}

export interface StoredSession extends Standing {
  /** Wall time in ms when there is something to do; null while the client is connected. It comes first: the heads of all rows are looked through. */
  readonly due: number | null;
  /** In a cluster: the connection that has it, or had it when its node was taken for dead. */
  readonly by?: string;
  /** It began with that connection. */
  readonly isNew?: true;
  /** It ends with its connection, and is here so that all nodes know of the client. */
  readonly isBrief?: true;
  /** Its owner. A session of an anonymous client, or of an earlier release, has none and goes to whoever resumes it. */
  readonly user?: string;
  /** Its owner logged in with a token or through the hook after a user of the same name was deleted. */
  readonly isReadmitted?: true;
  /** Seconds that it outlives its connection. */
  readonly expiry: number;
  /** Since when the client is away, wall time in ms. */
  readonly away?: number;
  readonly will?: StoredWill;
  readonly willAt?: number;
  /** Set if the row is no session and only holds the due will of this client. */
  readonly willOf?: string;
  readonly filters: readonly StoredFilter[];
}

/** A message of QoS 2 on its way to the client. */
export interface StoredFlight extends StoredSource {
  /** The client has it. */
  readonly released?: true;
}

/** Only the fields of a standing. Spread over a stored session, it also clears those that no longer apply. */
export function standingIn({ next, sent, groups, retainedOwed, retainedSent }: Standing): Standing {
  return { next, sent, groups, retainedOwed, retainedSent };
}

export function sessionRecord(client: string, session: StoredSession | null): StateRecord {
  return { key: `s${SEPARATOR}${client}`, value: session && sessionCodec.encode(session) };
}

export function filterRecord(client: string, name: string, filter: StoredFilter | null): StateRecord {
  return { key: ['f', client, name].join(SEPARATOR), value: filter && filterCodec.encode(filter) };
}

export function receivedRecord(client: string, packetId: number, isThere: boolean): StateRecord {
  return { key: ['i', client, packetId].join(SEPARATOR), value: isThere ? EMPTY : null };
}

export function flightRecord(client: string, packetId: number, flight: StoredFlight | null): StateRecord {
  return { key: ['u', client, packetId].join(SEPARATOR), value: flight && flightCodec.encode(flight) };
}

export function doneRecord(client: string, places: readonly StoredPlace[] | null): StateRecord {
  return { key: `d${SEPARATOR}${client}`, value: places && doneCodec.encode({ places }) };
}

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function readSession(client: string, value: Uint8Array): StoredSession {
  return sessionCodec.decode(value, client);
}

export type ReadRecord =
  | { readonly kind: 'session'; readonly client: string; readonly value: Uint8Array | null }
  | { readonly kind: 'filter'; readonly client: string; readonly name: string; readonly filter: StoredFilter | null }
  | { readonly kind: 'received'; readonly client: string; readonly packetId: number; readonly isThere: boolean }
  | {
      readonly kind: 'flight';
      readonly client: string;
      readonly packetId: number;
      readonly flight: StoredFlight | null;
    }
  | { readonly kind: 'done'; readonly client: string; readonly places: readonly StoredPlace[] };

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function readRecord({ key, value }: StateRecord): ReadRecord {
  const [letter, client = '', part = ''] = key.split(SEPARATOR);
  switch (letter) {
    case 's':
      return { kind: 'session', client, value };
    case 'f':
      return { kind: 'filter', client, name: part, filter: value && filterCodec.decode(value, key) };
    case 'i':
      return { kind: 'received', client, packetId: Number(part), isThere: value !== null };
    case 'u':
      return { kind: 'flight', client, packetId: Number(part), flight: value && flightCodec.decode(value, key) };
    case 'd':
      return { kind: 'done', client, places: value === null ? [] : doneCodec.decode(value, key).places };
    default:
      throw new StorageError('FORMAT_TOO_NEW', `a record of kind ${letter} in __sessions`, {
        hint: 'Start the newer build that wrote it',
      });
  }
}

const sessionCodec: RowCodec<StoredSession> = rowCodec('s', 1, (json) => {
  expectLists(json, 'next', 'sent', 'filters');
  return json as unknown as StoredSession; // the rest is looked at where it is used, and what a newer build added stays
});

const filterCodec: RowCodec<StoredFilter> = rowCodec('f', 1, (json) => json as unknown as StoredFilter); // as above
const flightCodec: RowCodec<StoredFlight> = rowCodec('u', 1, (json) => json as unknown as StoredFlight); // as above
const doneCodec: RowCodec<{ readonly places: readonly StoredPlace[] }> = rowCodec('d', 1, (json) => {
  expectLists(json, 'places');
  return json as unknown as { places: StoredPlace[] }; // as above
});
const EMPTY: Uint8Array = rowCodec<object>('i', 1, (json) => json).encode({});

function expectLists(json: Record<string, unknown>, ...names: readonly string[]): void {
  for (const name of names) if (!Array.isArray(json[name])) throw new Error(`${name} is not a list`);
}

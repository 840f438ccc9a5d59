/**
 * Meta's deterministic state machine. The same log entries in the same order produce the same results and events
 * everywhere: nothing here uses a clock, randomness, a disk or a network. The host supplies the log and stores the
 * rows: in a database for a single node, in a map for tests.
 *
 *     const outcome = applyMeta(entry, state, revisionOf); // changes nothing
 *     // the host stores outcome.commits
 *     settleMeta(entry, outcome, state); // the next entry sees it
 */
import { StorageError } from '../runtime/errors.ts';
import type { MetaCommitResult, MetaEvent, MetaMutation } from './port.ts';

/**
 * How many mutation results are kept per client. Rejections are kept too, or a late duplicate could succeed where the
 * original failed.
 */
export const META_OPEN_MUTATIONS = 4096;

export type MetaLogEntry =
  | { readonly type: 'mutations'; readonly mutations: readonly SentMutation[] }
  | { readonly type: 'session-begun' | 'session-ended'; readonly session: string }
  | { readonly type: 'feature-level'; readonly level: number };

export interface SentMutation {
  readonly session: string;
  /** The mutation's sequence number in its session, starting at 1. A retry has the same number. */
  readonly number: number;
  /** The client has received the results up to this number and will not request them again. */
  readonly seen: number;
  readonly mutation: MetaMutation;
}

/** Meta's state other than the rows. */
export interface MetaState {
  /** The revision of the newest commit. */
  revision: number;
  /** The level of the formats that every node can read. */
  featureLevel: number;
  readonly sessions: Map<string, MetaSession>;
}

export interface MetaSession {
  seen: number;
  /** Results by mutation number, for numbers above `seen`. */
  readonly results: Map<number, MetaCommitResult>;
}

export interface MetaCommit {
  readonly revision: number;
  /** The mutation's id. */
  readonly id: string;
  /** The rows that change. Deleting a missing row produces no event. */
  readonly events: readonly MetaEvent[];
}

export interface MetaOutcome {
  /** The result of each mutation, in order. An error is only returned to the client. */
  readonly results: readonly (MetaCommitResult | StorageError)[];
  readonly commits: readonly MetaCommit[];
}

export function emptyMetaState(revision = 0): MetaState {
  return { revision, featureLevel: 0, sessions: new Map() };
}

/**
 * @param revisionOf a row's revision before this entry, or 0 if it does not exist; called for the keys of
 * {@link keysOfMutation}
 */
export function applyMeta(entry: MetaLogEntry, state: MetaState, revisionOf: (key: string) => number): MetaOutcome {
  const results: (MetaCommitResult | StorageError)[] = [];
  const commits: MetaCommit[] = [];
  if (entry.type !== 'mutations') return { results, commits };
  const changed = new Map<string, number>();
  const revisionNow = (key: string): number => changed.get(key) ?? revisionOf(key);
  const decided = new Map<string, MetaCommitResult | StorageError>();
  for (const sent of entry.mutations) {
    const { id, guards = [] } = sent.mutation;
    const name = `${sent.session}/${sent.number}`;
    let result = decided.get(name) ?? resultWithoutApplying(sent, state.sessions.get(sent.session));
    if (result === undefined) {
      const failedGuard = guards.find((guard) => revisionNow(guard.key) !== guard.revision);
      if (failedGuard === undefined) {
        const revision = state.revision + commits.length + 1;
        const events = eventsOf(sent.mutation, revision, revisionNow);
        for (const { type, key } of events) changed.set(key, type === 'put' ? revision : 0);
        commits.push({ revision, id, events });
        result = { ok: true, revision };
      } else {
        result = { ok: false, key: failedGuard.key, revision: revisionNow(failedGuard.key) };
      }
    }
    decided.set(name, result);
    results.push(result);
  }
  return { results, commits };
}

/** Applies an entry's outcome to the state, once the outcome is durable. */
export function settleMeta(entry: MetaLogEntry, outcome: MetaOutcome, state: MetaState): void {
  switch (entry.type) {
    case 'session-begun':
      if (!state.sessions.has(entry.session)) state.sessions.set(entry.session, { seen: 0, results: new Map() });
      return;
    case 'session-ended':
      state.sessions.delete(entry.session);
      return;
    case 'feature-level':
      state.featureLevel = Math.max(state.featureLevel, entry.level);
      return;
    case 'mutations':
      state.revision = outcome.commits.at(-1)?.revision ?? state.revision;
      for (const [at, sent] of entry.mutations.entries()) recordResult(sent, outcome.results[at], state);
  }
}

/** The keys whose revisions determine a mutation's outcome. */
export function keysOfMutation({ guards = [], deletes = [] }: MetaMutation): string[] {
  return [...guards.map(({ key }) => key), ...deletes];
}

/** The final value of each key. A delete wins over a put of the same key, and the last of several puts wins. */
export function changesOfMutation({ puts = [], deletes = [] }: MetaMutation): Map<string, Uint8Array | undefined> {
  const changes = new Map<string, Uint8Array | undefined>();
  for (const { key, value } of puts) changes.set(key, value);
  for (const key of deletes) changes.set(key, undefined);
  return changes;
}

/**
 * The client side of a session. A mutation id keeps its number, and so its result, until {@link META_OPEN_MUTATIONS}
 * newer ones have been sent.
 */
export class MetaClientSession {
  readonly name: string;
  /** By id, oldest first. */
  readonly #numbers = new Map<string, number>();
  #last = 0;

  constructor(name: string) {
    this.name = name;
  }

  /**
   * Assigns the mutation its number. At most {@link META_OPEN_MUTATIONS} mutations may be outstanding, or the oldest
   * would count as seen.
   */
  send(mutation: MetaMutation): SentMutation {
    let number = this.#numbers.get(mutation.id);
    if (number === undefined) {
      number = ++this.#last;
      this.#numbers.set(mutation.id, number);
      const [oldest] = this.#numbers.keys();
      if (this.#numbers.size > META_OPEN_MUTATIONS && oldest !== undefined) this.#numbers.delete(oldest);
    }
    return { session: this.name, number, seen: this.#last - this.#numbers.size, mutation };
  }
}

function resultWithoutApplying(
  { session: name, number, seen }: SentMutation,
  session: MetaSession | undefined,
): MetaCommitResult | StorageError | undefined {
  if (session === undefined) return refused(`the session ${name} has ended, or never began`);
  const known = session.results.get(number);
  if (known !== undefined) return known;
  if (number <= session.seen) return refused(`a late duplicate: its result has been seen (${name}/${number})`);
  if (number > Math.max(session.seen, seen) + META_OPEN_MUTATIONS)
    return new StorageError('META_LIMIT', `more than ${META_OPEN_MUTATIONS} mutations of a session are open`);
  return undefined;
}

/** A permanent rejection: a retry is rejected too. */
function refused(message: string): StorageError {
  return new StorageError('META_UNAVAILABLE', message, { outcome: 'none', retryable: false });
}

function eventsOf(mutation: MetaMutation, revision: number, revisionNow: (key: string) => number): MetaEvent[] {
  const events: MetaEvent[] = [];
  for (const [key, value] of changesOfMutation(mutation)) {
    if (value !== undefined) events.push({ type: 'put', key, value: Uint8Array.from(value), revision });
    else if (revisionNow(key) > 0) events.push({ type: 'delete', key, revision });
  }
  return events;
}

function recordResult(sent: SentMutation, result: MetaCommitResult | StorageError | undefined, state: MetaState): void {
  const session = state.sessions.get(sent.session);
  if (session === undefined) return;
  if (result !== undefined && 'ok' in result) session.results.set(sent.number, result);
  while (session.seen < sent.seen && session.results.size > 0) session.results.delete(++session.seen);
  session.seen = Math.max(session.seen, sent.seen);
  // the mutation arrived after the client had abandoned it
  if (sent.number <= session.seen) session.results.delete(sent.number);
}

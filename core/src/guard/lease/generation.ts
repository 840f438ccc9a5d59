/**
 * A store's generation, as the store and as Meta have it. Its owner commits each generation to Meta before it writes it
 * to the store, so only a copy or a backup of Meta can find one there that it does not know. Pure.
 */
import { type RowCodec, rowCodec } from '../../meta/row.ts';

export interface Generation {
  readonly number: number;
  /** Random, because two copies of Meta count alike. */
  readonly token: string;
  /** Wall time in ms. */
  readonly at: number;
  /** The node and machine that wrote it, for messages. */
  readonly by: string;
  /** How often its writer looks for a claim. */
  readonly pollMs: number;
  /** All nodes had stopped cleanly. */
  readonly isReleased: boolean;
  /** How often the store was taken over. */
  readonly takeovers?: number | undefined;
  /** The places of the holders. A copy can add its own to its Meta, but not to a store that refuses writes. */
  readonly places?: readonly string[];
  /** Its place among the numbered generations. A store that has only the plain name lacks this and the next two. */
  readonly slot?: number;
  /** How far the removal of old slots has come. */
  readonly cleared?: number;
  /** The number of the claim that its writer looks for. */
  readonly claim?: number;
}

/** The newest generation under each kind of name. It is undefined if it is missing or unreadable. */
export interface StoredGenerations {
  readonly plain: Generation | undefined;
  readonly numbered: Generation | undefined;
  readonly nextSlot: number;
  /** {@link Generation.cleared} of the newest one. If that is unknown, no older slot is removed. */
  readonly cleared: number;
  /** Whether the newest one is damaged or offline. */
  readonly isUnreadable: boolean;
}

/** What Meta knows of the generations under one kind of name. */
interface History {
  /** The newest generation that was read from the store. Older ones can only be late writes. */
  readonly seen: Pick<Generation, 'number' | 'token'>;
  /** The tokens of the latest generations. */
  readonly tokens: readonly string[];
}

/** The next generation. */
interface Step {
  readonly token: string;
  /** Whether it is written under the plain name too. */
  readonly isPlain: boolean;
  /** The number of the claim that it ends. */
  readonly claim: number | undefined;
}

export interface Holder {
  readonly node: number;
  /** Identifies a data directory during one boot of one machine. Its lock admits only one process. */
  readonly place: string;
  readonly state: 'waiting' | 'running' | 'stopped';
}

/** Its own history is that of the plain name. */
export interface LeaseRow extends History {
  readonly number: number;
  /** The wall time of the latest generation, in ms. */
  readonly at?: number;
  readonly numbered?: History & { readonly slot: number; readonly claim: number };
  readonly holders: readonly Holder[];
  /** The node that took the store over for a backup, until Meta has been updated from the store. */
  readonly takenBy?: number | undefined;
  /** With `takenBy`: the backup's own `at`, which the takeover has replaced. */
  readonly backupAt?: number | undefined;
  /** The store's takeovers, and those of them that Meta has been updated for. */
  readonly takeovers?: number;
  readonly resumed?: number | undefined;
  /** When the store was last taken from an owner that may have had newer metadata, as wall time in ms. */
  readonly seizedAt?: number;
  /** The same, but only if this Meta may be a copy: in a takeover, or a move to another host after a crash. */
  readonly takenAt?: number;
}

export const NEW_LEASE: LeaseRow = { number: 0, seen: { number: 0, token: '' }, tokens: [], holders: [] };

/** More than the writes that all nodes can have in flight. */
const MAX_TOKENS = 256;
/** Disposable brokers never return. A node that is dropped asks a running one at its next start. */
const MAX_HOLDERS = 64;

export const leaseCodec: RowCodec<LeaseRow> = rowCodec('G', 1, (json) => {
  if (typeof json.number !== 'number' || !json.seen || !Array.isArray(json.tokens) || !Array.isArray(json.holders))
    throw new Error('a field is missing');
  return json as unknown as LeaseRow; // the required fields were checked above
});

/** @returns undefined if it is missing or damaged */
export function parseGeneration(text = ''): Generation | undefined {
  try {
    const found: Generation = JSON.parse(text);
    const { number, at, pollMs, slot = 0, cleared = 0, claim = 0 } = found;
    return [number, at, pollMs, slot, cleared, claim].every(Number.isSafeInteger) ? found : undefined;
  } catch {
    return undefined;
  }
}

export function newestOf(...found: readonly (Generation | undefined)[]): Generation | undefined {
  return found.reduce((newest, one) => (one && one.number >= (newest?.number ?? 0) ? one : newest), undefined);
}

/** The stored generations that Meta does not know, the last written first. */
export function unknownTo(row: LeaseRow, { plain, numbered }: StoredGenerations): Generation[] {
  return [...unknown(row.numbered ?? NEW_LEASE, numbered), ...unknown(row, plain)].sort((a, b) => b.at - a.at);
}

export function isReleased({ holders }: LeaseRow): boolean {
  return holders.every(({ state }) => state === 'stopped');
}

export function advanced(row: LeaseRow, stored: StoredGenerations, { token, isPlain, claim = -1 }: Step): LeaseRow {
  const before = row.numbered ?? { ...NEW_LEASE, slot: 0, claim: 0 };
  const plain = extended(row, stored.plain, isPlain ? [token] : []);
  const numbered = {
    ...extended(before, stored.numbered, [token]),
    slot: Math.max(before.slot, stored.nextSlot),
    claim: Math.max(before.claim, stored.numbered?.claim ?? 0, claim + 1),
  };
  return { ...row, ...plain, number: Math.max(row.number, plain.seen.number, numbered.seen.number) + 1, numbered };
}

export function withHolder(row: LeaseRow, holder: Holder): LeaseRow {
  return { ...row, holders: [...row.holders.filter(({ node }) => node !== holder.node), holder].slice(-MAX_HOLDERS) };
}

export function withWaitingAdmitted(row: LeaseRow): LeaseRow {
  return { ...row, holders: row.holders.map((one) => (one.state === 'waiting' ? { ...one, state: 'running' } : one)) };
}

function unknown({ seen, tokens }: History, found: Generation | undefined): Generation[] {
  return !found || found.number < seen.number || [seen.token, ...tokens].includes(found.token) ? [] : [found];
}

function extended({ seen, tokens }: History, found: Generation | undefined, added: readonly string[]): History {
  const { number, token } = found !== undefined && found.number >= seen.number ? found : seen;
  return { seen: { number, token }, tokens: [...tokens.slice(tokens.indexOf(token) + 1), ...added].slice(-MAX_TOKENS) };
}

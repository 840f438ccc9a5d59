/**
 * A store's generation, as the store and as Meta have it. Its owner commits each generation to Meta before it writes it
 * to the store, so only a copy or a backup of Meta can find one there that it does not know. Pure.
 */
import { type RowCodec, rowCodec } from '../../../src/meta/row.ts';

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
}

export interface Holder {
  readonly node: number;
  /** Identifies a data directory during one boot of one machine. Its lock admits only one process. */
  readonly place: string;
  readonly state: 'waiting' | 'running' | 'stopped';
}

export interface LeaseRow {
  readonly number: number;
  /** The wall time of the latest generation, in ms. */
  readonly at?: number;
  /** The newest generation that was read from the store. Older ones can only be late writes. */
  readonly seen: Pick<Generation, 'number' | 'token'>;
  /** The tokens of the latest generations. */
  readonly tokens: readonly string[];
  readonly holders: readonly Holder[];
  /** The node that took the store over for a backup, until Meta has been updated from the store. */
  readonly takenBy?: number | undefined;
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
    return [found.number, found.at, found.pollMs].every(Number.isSafeInteger) ? found : undefined;
  } catch {
    return undefined;
  }
}

export function knows({ seen, tokens }: LeaseRow, { number, token }: Generation): boolean {
  return number < seen.number || token === seen.token || tokens.includes(token);
}

export function isReleased({ holders }: LeaseRow): boolean {
  return holders.every(({ state }) => state === 'stopped');
}

export function advanced(row: LeaseRow, found: Generation | undefined, token: string): LeaseRow {
  const newest = found !== undefined && found.number >= row.seen.number ? found : row.seen;
  const seen = { number: newest.number, token: newest.token };
  const tokens = [...row.tokens.slice(row.tokens.indexOf(seen.token) + 1), token].slice(-MAX_TOKENS);
  return { ...row, number: Math.max(row.number, seen.number) + 1, seen, tokens };
}

export function withHolder(row: LeaseRow, holder: Holder): LeaseRow {
  return { ...row, holders: [...row.holders.filter(({ node }) => node !== holder.node), holder].slice(-MAX_HOLDERS) };
}

export function withWaitingAdmitted(row: LeaseRow): LeaseRow {
  return { ...row, holders: row.holders.map((one) => (one.state === 'waiting' ? { ...one, state: 'running' } : one)) };
}

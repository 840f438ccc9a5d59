/**
 * A group that restarts hands out its latest messages again. A member therefore claims each QoS 2 message in Meta
 * before it sends it, and only the first claim succeeds. Claims are dropped once the group's stored progress covers
 * them. Their row has the format of a progress row, so that it expires in the same way.
 */
import { Backoff, sleep } from '@robustmq/core/internal/runtime';
import type { GroupProgress, GroupProgressOptions, GroupProgressStore, Holder } from './group-progress.ts';
import { type OffsetRange, OffsetRanges } from './offset-ranges.ts';
import type { ShardOffset } from './shared-group.ts';

const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 1000;
/** After commits that lost against another node's. */
const MAX_IMMEDIATE_RETRIES = 10;
/** A release waits this long for a claim whose commit it can share. */
const RELEASE_DELAY_MS = 1000;
const MAX_CLAIMS_PER_COMMIT = 256;

export interface Claim extends Pick<ShardOffset, 'shard' | 'offset'> {
  /** Lets a persistent session repeat the claim with the same result, until it releases the token. */
  readonly token?: string | undefined;
  /** An earlier connection got the message, so the group may have delivered it to another member long ago. */
  readonly isResumed: boolean;
  /** False once the member has disconnected, which leaves the message to the others. */
  isWanted(): boolean;
}

interface Pending {
  readonly claims: { readonly claim: Claim; readonly resolve: (isGranted: boolean) => void }[];
  released: Set<string>;
  isRunning: boolean;
  hasTimer: boolean;
}

export class GroupClaims {
  readonly #store: GroupProgressStore;
  readonly #options: Pick<GroupProgressOptions, 'clock' | 'logger'>;
  /** By group id. */
  readonly #pending = new Map<string, Pending>();
  #isClosed = false;

  constructor(store: GroupProgressStore, options: Pick<GroupProgressOptions, 'clock' | 'logger'>) {
    this.#store = store;
    this.#options = options;
  }

  /**
   * Resolves to whether the member may send the message, in the order of a group's calls. Waits for as long as Meta is
   * unavailable, and never settles after {@link close}.
   */
  claim(id: string, claim: Claim): Promise<boolean> {
    const pending = this.#pendingOf(id);
    return new Promise((resolve) => {
      if (pending.claims.push({ claim, resolve }) === 1) queueMicrotask(() => void this.#run(id, pending));
    });
  }

  /** The session has stored the result of its claim. */
  release(id: string, token: string): void {
    const pending = this.#pendingOf(id);
    pending.released.add(token);
    if (pending.hasTimer) return;
    pending.hasTimer = true;
    this.#options.clock.timer(RELEASE_DELAY_MS, () => {
      pending.hasTimer = false;
      void this.#run(id, pending);
    });
  }

  close(): void {
    this.#isClosed = true;
  }

  #pendingOf(id: string): Pending {
    const pending = this.#pending.get(id) ?? { claims: [], released: new Set(), isRunning: false, hasTimer: false };
    this.#pending.set(id, pending);
    return pending;
  }

  async #run(id: string, pending: Pending): Promise<void> {
    if (pending.isRunning) return;
    pending.isRunning = true;
    while (!this.#isClosed && (pending.claims.length > 0 || (pending.released.size > 0 && !pending.hasTimer))) {
      const batch = pending.claims.splice(0, MAX_CLAIMS_PER_COMMIT);
      const { released } = pending;
      pending.released = new Set();
      const refused = await this.#commit(
        id,
        batch.map(({ claim }) => claim),
        released,
      );
      if (refused !== undefined) for (const { claim, resolve } of batch) resolve(!refused.has(claim));
    }
    pending.isRunning = false;
    if (!pending.hasTimer && this.#pending.get(id) === pending) this.#pending.delete(id);
  }

  /** @returns the refused claims, or undefined if the broker has stopped */
  async #commit(id: string, claims: readonly Claim[], released: Set<string>): Promise<Set<Claim> | undefined> {
    const { clock, logger } = this.#options;
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    /** Without a token, a claim cannot tell its own entry in the row from another member's. */
    const maybeStored = new Set<Claim>();
    for (let conflicts = 0, failures = 0; !this.#isClosed;) {
      let granted: readonly Claim[] = [];
      try {
        const { progress, claimed, replace } = await this.#store.readClaims(id);
        const { refused, row } = decide(progress, claimed, claims, released);
        granted = claims.filter((claim) => !refused.has(claim));
        if (await replace(row)) return refused.difference(maybeStored);
        if (++conflicts < MAX_IMMEDIATE_RETRIES) continue;
      } catch (err) {
        for (const claim of granted) if (claim.token === undefined) maybeStored.add(claim);
        if (failures++ === 0 && !this.#isClosed)
          logger.warn({ group: id, err }, 'the QoS 2 messages of a shared subscription wait until Meta is available');
      }
      await sleep({ clock }, backoff.next());
    }
    return undefined;
  }
}

function decide(
  progress: GroupProgress,
  claimed: GroupProgress,
  claims: readonly Claim[],
  released: ReadonlySet<string>,
): { readonly refused: Set<Claim>; readonly row: GroupProgress } {
  const consumed = new OffsetRanges(progress.consumed);
  const taken = new OffsetRanges(claimed.consumed);
  const tokens = new Set(claimed.holders.map(({ receipt }) => receipt).filter((token) => !released.has(token)));
  const refused = new Set<Claim>();
  const granted: OffsetRange[] = [];
  for (const claim of claims) {
    const { shard, offset, token, isResumed } = claim;
    if (token !== undefined && tokens.has(token)) continue;
    const isTaken = taken.has(shard, offset) || granted.some((each) => each.shard === shard && each.from === offset);
    if (isTaken || !claim.isWanted() || (isResumed && consumed.has(shard, offset))) refused.add(claim);
    else {
      granted.push({ shard, from: offset, to: offset + 1 });
      if (token !== undefined) tokens.add(token);
    }
  }
  const uncovered = claimed.consumed.filter(({ shard, from, to }) => consumed.skip(shard, from) < to);
  const holders = [...tokens].map((receipt): Holder => ({ receipt, held: [] }));
  return { refused, row: { consumed: [...uncovered, ...granted], holders } };
}

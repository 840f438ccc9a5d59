import type { BlobLocation } from './blob-file.ts';
import type { FlakyNetwork } from './flaky-network.ts';

/** A run: whole batches that were appended together. */
export interface Run {
  readonly base: number;
  readonly next: number;
  readonly maxTimestamp: number;
  readonly place: BlobLocation;
}

/**
 * One replica's copy of a segment. Ballots order writers and recoveries: a recovery's ballot is higher than that of a
 * writer with the same epoch.
 */
export interface Copy {
  readonly uid: string;
  readonly base: number;
  readonly state: Uint8Array;
  readonly ingest?: { readonly attempt: string; readonly end: number; readonly bytes: number; readonly crc: number };
  /** Requests with a lower ballot are rejected. */
  promised: number;
  runs: Run[];
  /** The proposed end and the ballot that proposed it. */
  accepted?: { readonly ballot: number; readonly end: number };
  /** The end, once two replicas have accepted it. */
  decided?: number;
}

export type WriteResult = 'ok' | 'fenced' | 'gap';

/** A process that calls replicas. A dead one gets no answers. */
export interface Caller {
  alive: boolean;
}

/**
 * One of three replicas. Its data survives its callers. It may be down for a while, be slow, or come back with an empty
 * disk.
 */
export class Replica {
  readonly network: FlakyNetwork;
  down = false;
  /** Set when its disk was replaced, so a missing segment may have existed. */
  wiped = false;
  #copies = new Map<string, Copy>();
  #tombstones = new Set<string>();

  constructor(network: FlakyNetwork) {
    this.network = network;
  }

  /** Every call goes through here. */
  async request<T>(caller: Caller, call: (replica: this) => T): Promise<T> {
    return await this.network.transmit(() => {
      if (this.down || !caller.alive) throw new Error('the replica did not respond');
      return call(this);
    });
  }

  wipe(): void {
    this.#copies = new Map();
    this.#tombstones = new Set();
    this.wiped = true;
  }

  create(id: string, copy: Copy): { readonly exists: Copy | undefined } {
    const exists = this.#copies.get(id);
    if (exists !== undefined && exists.uid !== copy.uid) return { exists };
    if (exists === undefined) this.#copies.set(id, { ...copy, runs: [...copy.runs] });
    return { exists: undefined };
  }

  /** Appends runs in order. Duplicates are silently accepted, because replies can be lost. */
  write(id: string, uid: string, ballot: number, runs: readonly Run[]): WriteResult {
    const copy = this.#copies.get(id);
    if (copy?.uid !== uid || ballot < copy.promised) return 'fenced';
    for (const run of runs) {
      if (run.next <= endOf(copy)) continue;
      if (run.base !== endOf(copy)) return 'gap';
      copy.runs.push(run);
    }
    return 'ok';
  }

  /** Promises to reject lower ballots. */
  promise(id: string, ballot: number): { readonly copy: Copy | undefined; readonly fenced: boolean } {
    const copy = this.#copies.get(id);
    if (copy !== undefined && ballot < copy.promised) return { copy, fenced: true };
    if (copy !== undefined) copy.promised = ballot;
    return { copy: this.getCopy(id), fenced: false };
  }

  /** Accepts the missing runs and the proposed end from a recovery that has read other replicas. */
  accept(id: string, from: Copy, ballot: number, end: number): WriteResult {
    const copy = this.#copies.get(id) ?? { ...from, runs: [], promised: ballot };
    if (this.#tombstones.has(from.uid) || copy.uid !== from.uid || ballot < copy.promised) return 'fenced';
    copy.promised = ballot;
    for (const run of from.runs) if (run.base === endOf(copy) && run.next <= end) copy.runs.push(run);
    if (endOf(copy) < end) return 'gap';
    copy.accepted = { ballot, end };
    this.#copies.set(id, copy);
    return 'ok';
  }

  decide(id: string, uid: string, end: number): void {
    const copy = this.#copies.get(id);
    if (copy?.uid !== uid) return;
    copy.decided = end;
    copy.runs = copy.runs.filter(({ next }) => next <= end);
  }

  getCopy(id: string): Copy | undefined {
    const copy = this.#copies.get(id);
    return copy === undefined ? undefined : { ...copy, runs: [...copy.runs] };
  }

  addTombstone(id: string, uid: string): void {
    this.#tombstones.add(uid);
    if (this.#copies.get(id)?.uid === uid) this.#copies.delete(id);
  }

  hasTombstone(uid: string): boolean {
    return this.#tombstones.has(uid);
  }

  ids(): string[] {
    return [...this.#copies.keys()];
  }
}

export function endOf(copy: Copy): number {
  return copy.ingest?.end ?? copy.runs.at(-1)?.next ?? copy.base;
}

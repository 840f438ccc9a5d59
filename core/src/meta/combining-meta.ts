import type { Random } from '../runtime/world.ts';
import { META_LIMITS, type Meta, type MetaCommitResult, type MetaMutation } from './port.ts';

/** A mutation with a larger row is sent alone. Smaller ones cannot add up to `META_LIMITS.bytes`. */
const MAX_VALUE_BYTES = 4096;

/**
 * Sends the independent mutations of one turn as one commit. A commit costs every member of Meta more than a shard's
 * rows do, and thousands of shards open or seal together. If a guard fails, each mutation is sent again on its own.
 *
 * Mutations may therefore get the same revision, and a retry must pass the same object.
 */
export function combiningMeta(meta: Meta, random: Random): Meta {
  const groups = new WeakMap<MetaMutation, Group>();
  let filling: Group | undefined;
  const join = (mutation: MetaMutation): Group => {
    while (filling?.add(mutation) !== true) filling = new Group(meta, random);
    groups.set(mutation, filling);
    return filling;
  };
  return {
    get: (key) => meta.get(key),
    list: (options) => meta.list(options),
    commit: async (mutation) => (await (groups.get(mutation) ?? join(mutation)).commit()) ?? meta.commit(mutation),
    commitEach: (mutations) => meta.commitEach(mutations),
    watch: (options) => meta.watch(options),
  };
}

class Group {
  readonly #meta: Meta;
  readonly #random: Random;
  readonly #members: MetaMutation[] = [];
  readonly #guards = new Map<string, number>();
  readonly #written = new Set<string>();
  #isClosed = false;
  /** A retry has the same id, so that Meta answers with the result of the first attempt. */
  #id: string | undefined;
  /** Shared by the members. It is cleared after an error, so that they can retry. */
  #attempt: Promise<MetaCommitResult | undefined> | undefined;

  constructor(meta: Meta, random: Random) {
    this.#meta = meta;
    this.#random = random;
  }

  /** @returns false if the mutation needs another group. The first one is always taken */
  add(mutation: MetaMutation): boolean {
    if (this.#isClosed) return false;
    const { guards = [], puts = [], deletes = [] } = mutation;
    const written = [...puts.map(({ key }) => key), ...deletes];
    const fits =
      this.#guards.size + this.#written.size + guards.length + written.length <= META_LIMITS.operations &&
      puts.every(({ value }) => value.length <= MAX_VALUE_BYTES) &&
      written.every((key) => !this.#written.has(key) && !this.#guards.has(key)) &&
      guards.every(({ key, revision }) => !this.#written.has(key) && (this.#guards.get(key) ?? revision) === revision);
    if (!fits && this.#members.length > 0) return false;
    this.#isClosed = !fits;
    this.#members.push(mutation);
    for (const { key, revision } of guards) this.#guards.set(key, revision);
    for (const key of written) this.#written.add(key);
    return true;
  }

  /** @returns undefined if the group was not applied and never will be, so that its members go alone */
  commit(): Promise<MetaCommitResult | undefined> {
    this.#attempt ??= this.#send().catch((error: unknown) => {
      this.#attempt = undefined;
      throw error;
    });
    return this.#attempt;
  }

  async #send(): Promise<MetaCommitResult | undefined> {
    // let the other callers of this turn join
    await null;
    this.#isClosed = true;
    if (this.#members.length === 1) return undefined;
    this.#id ??= this.#random.uuid();
    const result = await this.#meta.commit({
      id: this.#id,
      guards: Array.from(this.#guards, ([key, revision]) => ({ key, revision })),
      puts: this.#members.flatMap(({ puts = [] }) => puts),
      deletes: this.#members.flatMap(({ deletes = [] }) => deletes),
    });
    return result.ok ? result : undefined;
  }
}

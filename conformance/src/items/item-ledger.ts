import assert from 'node:assert/strict';
import { describeVersion, type Item, type ItemStore, type Methods, MISSING, sizeOf } from './item.ts';

interface Entry {
  /** The version that must be stored, followed by those of later writes whose outcome is unknown. */
  versions: number[];
  /** What happened to the last write. */
  history: string;
}

/** Records the outcome of writes, and compares a store with them. */
export class ItemLedger {
  readonly #methods: Methods;
  readonly #entries = new Map<Item, Entry>();
  #version = 0;

  constructor(methods: Methods) {
    this.#methods = methods;
  }

  get items(): Item[] {
    return [...this.#entries.keys()];
  }

  /**
   * @param when completes the sentence "put() resolved"
   * @throws what the store throws
   */
  async write(
    store: Pick<ItemStore, 'write'>,
    item: Item,
    when = 'without a fault',
    version: number = ++this.#version,
  ): Promise<void> {
    const method = version === MISSING ? this.#methods.delete : this.#methods.write;
    const what = version === MISSING ? `a deletion with ${method}` : `${method} of ${sizeOf(item)} bytes`;
    const { versions = [MISSING] } = this.#entries.get(item) ?? {};
    this.#entries.set(item, {
      versions: [...versions, version],
      history: `${method} is not atomic: ${what} did not complete ${when}`,
    });
    await store.write(item, version);
    this.#entries.set(item, { versions: [version], history: `${what} resolved ${when}` });
  }

  /** A failed write that a read has returned must stay, because the engine builds on what it reads. */
  async verify(store: Pick<ItemStore, 'read'>, when: string, items: readonly Item[] = this.items): Promise<void> {
    for (const item of items) {
      const entry = this.#entries.get(item);
      if (entry === undefined) continue;
      const found = await store.read(item).catch((cause: unknown) => {
        throw new Error(`${entry.history}, and ${when} its data could not be read`, { cause });
      });
      const at = entry.versions.indexOf(found);
      const expected = entry.versions.map(describeVersion).join(' or ');
      assert.ok(
        at >= 0,
        `${entry.history}, and ${when} ${this.#methods.read} found ${describeVersion(found)} instead of ${expected}`,
      );
      entry.versions = entry.versions.slice(at);
      if (at > 0) entry.history = `the result of a failed ${this.#methods.write} became visible`;
    }
  }
}

export function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  );
}

/** Looks into the instance `hot`, which stands in for the nodes' disks. */
import type { Entry, Ledger } from './ledger.ts';

export class Disk {
  readonly #engine;
  readonly #ledger: Ledger;
  /** By segment id. An open segment can only be read through its writer. */
  readonly #writers = new Map();
  /** By segment id: the records so far, and the offset after them. */
  #known = new Map<string, { entries: Entry[]; next: number }>();

  /** Must precede the first append. */
  constructor(engine, ledger: Ledger) {
    this.#engine = engine;
    this.#ledger = ledger;
    const create = engine.create.bind(engine);
    engine.create = async (id, options) => this.#writers.set(id, await create(id, options)).get(id);
  }

  /** The records of each segment, whether or not Meta knows it. */
  async segments(): Promise<{ id: string; entries: Entry[] }[]> {
    const before = this.#known;
    this.#known = new Map();
    for (const id of await this.#engine.list({ prefix: '', limit: Number.POSITIVE_INFINITY })) {
      const reader = await this.#engine.openReader(id).catch(() => this.#writers.get(id));
      const { base, end } = reader.offsets();
      const known = before.get(id) ?? { entries: [], next: base };
      while (known.next < end) {
        const { bytes, next } = await reader.read(known.next, { maxBytes: 2 ** 20 });
        known.entries.push(...this.#ledger.entriesIn({ bytes }));
        known.next = next;
      }
      this.#known.set(id, known);
    }
    for (const id of this.#writers.keys()) if (!this.#known.has(id)) this.#writers.delete(id);
    return [...this.#known].map(([id, { entries }]) => ({ id, entries }));
  }
}

import type { TableHead } from './table-row.ts';

/** Finds the heads of tables by id and by topic name, without visiting the others. */
export class HeadIndex {
  readonly #byKey = new Map<string, TableHead>();
  readonly #byId = new Map<string, TableHead>();
  readonly #byTopic = new Map<string, Set<TableHead>>();

  byId(id: string): TableHead | undefined {
    return this.#byId.get(id);
  }

  byTopic(name: string): Iterable<TableHead> {
    return this.#byTopic.get(name) ?? [];
  }

  /** `head` is undefined if the row was deleted. */
  update(key: string, head: TableHead | undefined): void {
    this.#remove(key);
    if (head === undefined) return;
    this.#byKey.set(key, head);
    this.#byId.set(head.id, head);
    this.#byTopic.set(head.topic, (this.#byTopic.get(head.topic) ?? new Set<TableHead>()).add(head));
  }

  #remove(key: string): void {
    const head = this.#byKey.get(key);
    if (head === undefined) return;
    this.#byKey.delete(key);
    this.#byId.delete(head.id);
    const related = this.#byTopic.get(head.topic);
    related?.delete(head);
    if (related?.size === 0) this.#byTopic.delete(head.topic);
  }
}

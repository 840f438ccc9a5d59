/** Selects one page from keys that arrive in any order. It holds at most twice the page size. */
export class FirstKeys<Value> {
  readonly #limit: number;
  readonly #after: string | undefined;
  #entries = new Map<string, Value>();
  /** Keys above this one cannot be on the page any more. */
  #last: string | undefined;

  constructor(limit: number, after: string | undefined) {
    this.#limit = limit;
    this.#after = after;
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key);
  }

  /** Whether the key may be on the page. */
  wants(key: string): boolean {
    return (this.#after === undefined || key > this.#after) && (this.#last === undefined || key <= this.#last);
  }

  set(key: string, value: Value): void {
    if (!this.wants(key)) return;
    this.#entries.set(key, value);
    if (this.#entries.size < 2 * this.#limit) return;
    const page = this.page();
    this.#entries = new Map(page);
    this.#last = page.at(-1)?.[0];
  }

  /** Sorted by key. */
  page(): [key: string, value: Value][] {
    return [...this.#entries].sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, this.#limit);
  }
}

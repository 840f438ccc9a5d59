/**
 * Checks that single-row reads and writes are linearizable: each appears to take effect at one moment between its start
 * and end.
 */
export class History {
  readonly violations = [];
  /** By key: the newest revision that any client has seen. */
  readonly #known = new Map();
  /** By revision: the key and value written. */
  readonly #events = new Map();
  readonly #values = new Map();

  begin(...keys) {
    return new Map(keys.map((key) => [key, this.#known.get(key) ?? 0]));
  }

  read(who, floor, key, revision) {
    if (revision < floor.get(key))
      this.#report(
        `${who} read ${key} at stale revision ${revision}, although revision ${floor.get(key)} had already been seen`,
      );
    this.#learn(key, revision);
  }

  wrote(who, floor, key, revision) {
    if (revision <= floor.get(key))
      this.#report(
        `${who} wrote ${key} at revision ${revision}, although revision ${floor.get(key)} had already been seen`,
      );
    this.#learn(key, revision);
  }

  /** Checks that each value is written by exactly one commit. Each value includes the revision that it replaces. */
  event({ key, value, revision }) {
    const text = `${key} ${Buffer.from(value)}`;
    const known = this.#events.get(revision) ?? text;
    if (known !== text) this.#report(`revision ${revision} is both ${known} and ${text}`);
    this.#events.set(revision, text);
    if ((this.#values.get(text) ?? revision) !== revision)
      this.#report(`${text} was written at ${this.#values.get(text)} and at ${revision}`);
    this.#values.set(text, revision);
  }

  /** Returns the revisions of all writes. */
  revisions() {
    return [...this.#events.keys()];
  }

  /** Checks that no write came between a guarded write and the revision in its guard. */
  end() {
    const last = new Map();
    for (const [revision, text] of [...this.#events].sort(([a], [b]) => a - b)) {
      const [key, , guard] = text.split(' ');
      if (guard !== '-' && (last.get(key) ?? 0) > Number(guard))
        this.#report(`${text}, at ${revision}, replaces ${last.get(key)}`);
      last.set(key, revision);
    }
  }

  #learn(key, revision) {
    this.#known.set(key, Math.max(this.#known.get(key) ?? 0, revision));
  }

  #report(what) {
    this.violations.push(what);
  }
}

import { crc32 } from 'node:zlib';

/** Checks Raft's safety properties during the run. */
export class Judge {
  readonly violations = [];
  readonly #leaders = new Map();
  readonly #entries = new Map();
  /** By index: the first entry applied there, and the term in which it was known to be committed. */
  readonly #applied = new Map();
  last = 0;

  say(what) {
    this.violations.push(what);
  }

  /** Checks that each term has one leader, and that the leader has all previously committed entries. */
  leads(id, term, log) {
    const known = this.#leaders.get(term);
    if (known === id) return;
    if (known !== undefined) this.say(`${known} and ${id} both lead in term ${term}`);
    this.#leaders.set(term, id);
    const last = this.#applied.get(this.last);
    if (last !== undefined && last.knownIn < term && log.term(this.last) !== last.term)
      this.say(`${id} leads in term ${term} without entry ${this.last} of term ${last.term}, which was committed`);
  }

  /** Checks log matching: logs with an entry of the same index and term are identical up to that entry. */
  wrote(id, { index, term, data }, termBefore) {
    const key = `${index} of term ${term}`;
    const what = `${termBefore} ${crc32(data)}`;
    const known = this.#entries.get(key) ?? what;
    if (known !== what) this.say(`entry ${key} differs on member ${id}`);
    this.#entries.set(key, what);
  }

  applied(id, { index, term, data }, knownIn) {
    const known = this.#applied.get(index);
    if (known === undefined) this.#applied.set(index, { term, crc: crc32(data), knownIn });
    else if (known.term !== term || known.crc !== crc32(data))
      this.say(
        `member ${id} applied a different entry at index ${index}, of term ${term}: the entry first applied there has term ${known.term}`,
      );
    this.last = Math.max(this.last, index);
  }
}

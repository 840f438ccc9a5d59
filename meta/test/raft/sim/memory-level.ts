/** Replaces `level` with the subset of LevelDB that Meta uses. A batch is atomic and takes simulated time. */
export class Level {
  /** The machine that owns each disk, by the first path component. */
  static readonly machines = new Map();
  readonly #path;
  readonly #machine;
  /** A dead process can make no further changes. */
  readonly #process;
  #rows = new Map();

  constructor(path) {
    this.#path = path;
    this.#machine = Level.machines.get(path.split('/')[1]);
    this.#process = this.#machine.process;
  }

  async open() {
    await this.#process.pass();
    const { databases } = this.#machine;
    this.#rows = databases.get(this.#path) ?? new Map();
    databases.set(this.#path, this.#rows);
  }

  async get(key) {
    await this.#process.pass();
    return this.#rows.get(key);
  }

  getSync(key) {
    return this.#rows.get(key);
  }

  batch() {
    const changes = [];
    const chain = {
      put: (key, value) => {
        changes.push([key, Buffer.from(value)]);
        return chain;
      },
      del: (key) => {
        changes.push([key]);
        return chain;
      },
      write: async () => {
        const apply = () => {
          for (const [key, value] of changes)
            if (value === undefined) this.#rows.delete(key);
            else this.#rows.set(key, value);
        };
        // if the process is killed during the write, the batch may or may not be applied
        const isFirst = this.#machine.world.random.next() < 0.5;
        if (isFirst) apply();
        await this.#machine.slowly();
        if (!isFirst) apply();
      },
    };
    return chain;
  }

  snapshot() {
    return { rows: new Map(this.#rows), close: async () => {} };
  }

  iterator({ gte = '', gt = '', lt = '\uffff', limit = Number.POSITIVE_INFINITY, snapshot = undefined }) {
    const rows = [...(snapshot?.rows ?? this.#rows)]
      .filter(([key]) => key >= gte && key > gt && key < lt)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, limit);
    return {
      [Symbol.asyncIterator]: async function* () {
        yield* rows;
      },
      all: async () => rows,
      close: async () => {},
    };
  }

  async close() {}
}

/**
 * Tracks which segments reference the objects that this process may delete: its own objects and those of ended or
 * suspended sessions. An unreferenced object is garbage for good, because references are only added while it is new.
 */
export class ObjectTable {
  readonly #references = new Map<string, Set<string>>();
  /** Files that are open for appends. They are kept even if nothing references them. */
  readonly #openFiles = new Set<string>();
  /** Per file, the number of appends whose rows have neither been committed nor given up yet. */
  readonly #pins = new Map<string, number>();
  readonly #garbage = new Set<string>();
  /** Objects whose failed put may still arrive, with the deadline for that in monotonic ms. */
  readonly #outcomeUnknown = new Map<string, number>();
  /**
   * For stored objects, the deadline until which an earlier put attempt may still arrive. It would recreate the object
   * if that were deleted too early.
   */
  readonly #latePutDeadlines = new Map<string, number>();
  /** The objects of `#outcomeUnknown` that {@link expedite} has made garbage. */
  readonly #expedited = new Set<string>();

  get garbage(): number {
    return this.#garbage.size + this.#outcomeUnknown.size - this.#expedited.size;
  }

  /** Whether any file is open for appends or pinned. */
  get holdsFiles(): boolean {
    return this.#openFiles.size + this.#pins.size > 0;
  }

  /** Records that exactly the segments with these uids reference the object. */
  stored(object: string, uids: Iterable<string>): void {
    if (this.#garbage.has(object) || this.#outcomeUnknown.has(object)) return;
    const users = new Set([...(this.#isHeld(object) ? (this.#references.get(object) ?? []) : []), ...uids]);
    if (users.size > 0) {
      this.#references.set(object, users);
    } else {
      this.#references.delete(object);
      this.#markGarbage(object);
    }
  }

  /** Marks a file as open for appends. Until `closed`, it is kept and its references accumulate. */
  opened(object: string): void {
    this.#openFiles.add(object);
  }

  /** Marks a file as closed for appends. */
  closed(object: string): void {
    if (this.#openFiles.delete(object)) this.#dropIfUnreferenced(object);
  }

  /**
   * Pins a file after an append that rows may soon point to.
   * @returns a function to call once rows point to the append, or it is certain that none ever will
   */
  pin(object: string): () => void {
    this.#pins.set(object, (this.#pins.get(object) ?? 0) + 1);
    return () => {
      const left = (this.#pins.get(object) ?? 0) - 1;
      if (left > 0) {
        this.#pins.set(object, left);
        return;
      }
      this.#pins.delete(object);
      this.#dropIfUnreferenced(object);
    };
  }

  /**
   * Called once this process adds no more references to the file. From then on references are only removed, also by
   * other nodes, so the rows in Meta show which ones remain.
   */
  #dropIfUnreferenced(object: string): void {
    if (!this.#references.has(object)) this.#markGarbage(object);
  }

  /**
   * Whether this process may still add references to the file. If so, reading the rows reveals nothing that this table
   * does not know.
   */
  isOwnFile(object: string): boolean {
    return this.#isHeld(object);
  }

  /** Records that an abandoned put of the object may arrive until `until`. */
  mayArriveLate(object: string, until: number): void {
    this.#latePutDeadlines.set(object, until);
  }

  /** Records that the segment no longer references the object. */
  released(object: string, uid: string): void {
    const users = this.#references.get(object);
    // the object belongs to another process, or to a former session that has not been scanned yet
    if (users === undefined) return;
    users.delete(uid);
    if (users.size > 0) return;
    this.#references.delete(object);
    this.#markGarbage(object);
  }

  /**
   * Whether the file is open for appends or pinned. In both cases this table has complete knowledge of its references.
   */
  #isHeld(object: string): boolean {
    return this.#openFiles.has(object) || this.#pins.has(object);
  }

  #markGarbage(object: string): void {
    if (this.#isHeld(object)) return;
    const until = this.#latePutDeadlines.get(object);
    if (until === undefined) this.#garbage.add(object);
    else this.#outcomeUnknown.set(object, until);
    this.#latePutDeadlines.delete(object);
  }

  /** Records an object that no row will ever point to, but whose put may still arrive until `until` (monotonic ms). */
  markOutcomeUnknown(object: string, until: number): void {
    this.#outcomeUnknown.set(object, until);
  }

  /** Makes the objects that only wait for late puts garbage. */
  ignoreLatePuts(): void {
    for (const object of this.#outcomeUnknown.keys()) this.#garbage.add(object);
    this.#outcomeUnknown.clear();
    this.#expedited.clear();
  }

  /** Makes the objects that only wait for late puts garbage now, and again at their deadline. */
  expedite(): void {
    for (const object of this.#outcomeUnknown.keys()) {
      if (!this.#expedited.has(object)) this.#garbage.add(object);
      this.#expedited.add(object);
    }
  }

  /** Whether a late put may create the object again after its deletion. */
  mayReappear(object: string): boolean {
    return this.#outcomeUnknown.has(object);
  }

  isKnown(object: string): boolean {
    return (
      this.#isHeld(object) ||
      this.#references.has(object) ||
      this.#garbage.has(object) ||
      this.#outcomeUnknown.has(object)
    );
  }

  /** Yields the objects that may be deleted now, each one once. */
  *takeGarbage(now: number): Generator<string> {
    for (const [object, until] of this.#outcomeUnknown) {
      if (until > now) continue;
      this.#outcomeUnknown.delete(object);
      this.#expedited.delete(object);
      this.#garbage.add(object);
    }
    for (const object of [...this.#garbage]) {
      this.#garbage.delete(object);
      yield object;
    }
  }

  /** Returns an object to the garbage because it could not be deleted yet. */
  requeueGarbage(object: string): void {
    this.#garbage.add(object);
  }
}

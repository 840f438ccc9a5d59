import { StorageError } from '../runtime/errors.ts';
import { countWhile } from '../runtime/search.ts';
import type { MetaEvent } from './port.ts';

interface Commit {
  readonly revision: number;
  readonly events: readonly MetaEvent[];
}

interface Watcher {
  readonly prefix: string;
  /** The revision up to which it has seen every change. */
  position: number;
}

/** Keeps the newest commits of a Meta implementation in memory and delivers them to each watcher at its own pace. */
export class WatchHub {
  readonly #minRetained: number;
  readonly #commits: Commit[] = [];
  /** Commits after this revision are in `#commits`. */
  #from: number;
  readonly #sleeping = new Map<Watcher, () => void>();
  #closed = false;

  /**
   * @param kept the minimum number of commits to retain; must cover those made between a client's list and its watch
   */
  constructor(revision: number, kept = 2000) {
    this.#from = revision;
    this.#minRetained = kept;
  }

  publish(revision: number, events: readonly MetaEvent[]): void {
    this.#commits.push({ revision, events });
    if (this.#commits.length > this.#minRetained * 2) {
      const dropped = this.#commits.splice(0, this.#commits.length - this.#minRetained);
      this.#from = dropped.at(-1)?.revision ?? this.#from;
    }
    for (const [watcher, wake] of this.#sleeping)
      if (events.some(({ key }) => key.startsWith(watcher.prefix))) wake();
      else watcher.position = Math.max(watcher.position, revision);
  }

  /** Skips the changes up to this revision, which are not known here. Watchers that are behind it must list again. */
  skipTo(revision: number): void {
    this.#commits.length = 0;
    this.#from = revision;
    this.#wakeAll();
  }

  close(): void {
    this.#closed = true;
    this.#wakeAll();
  }

  async *watch(options: { prefix: string; from: number; signal: AbortSignal }): AsyncGenerator<readonly MetaEvent[]> {
    const watcher = { prefix: options.prefix, position: options.from };
    while (!options.signal.aborted && !this.#closed) {
      const { position } = watcher;
      if (position < this.#from)
        throw new StorageError('META_COMPACTED', `changes after revision ${position} are no longer kept`, {
          hint: 'List again and watch from the revision of that list',
        });
      const next = this.#after(position);
      if (next === undefined) {
        await this.#sleep(watcher, options.signal);
        continue;
      }
      watcher.position = next.revision;
      const events = next.events.filter((event) => event.key.startsWith(options.prefix));
      if (events.length > 0) yield events;
    }
  }

  #after(revision: number): Commit | undefined {
    return this.#commits[countWhile(this.#commits.length, (at) => (this.#commits[at]?.revision ?? 0) <= revision)];
  }

  #sleep(watcher: Watcher, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#sleeping.delete(watcher);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.#sleeping.set(watcher, wake);
      signal.addEventListener('abort', wake);
    });
  }

  #wakeAll(): void {
    for (const wake of this.#sleeping.values()) wake();
  }
}

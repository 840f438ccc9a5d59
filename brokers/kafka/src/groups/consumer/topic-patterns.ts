/** Matches regular-expression subscriptions against topic names, on a thread that starts with the first of them. */
import { type Clock, type Logger, RobustError, type StorageAdapter } from '@robustmq/core';
import { JobThread, lruCache, threadError } from '@robustmq/core/internal/runtime';
import { listedTopics, OFFSETS_TOPIC } from '../../offsets-topic/offsets-topic.ts';
import type { Job, JobResult } from './pattern-worker.ts';

const MAX_PATTERN_LENGTH = 2000;
/** The limit on a pattern's size with its counted repetitions written out. */
const MAX_EXPANDED_SIZE = 10_000;
const MAX_CACHED_PATTERNS = 256;
/**
 * A scan sends its names in parts, so that a slow pattern takes turns with the others. Matching costs at most the
 * pattern's size times the name's length, and this much takes roughly 10 ms.
 */
const COST_PER_JOB = 250_000;
const MAX_NAMES_PER_JOB = 1024;
/** The limits on scans that use the thread at the same time. */
const MAX_SCANS = 64;
const MAX_SCANS_PER_USER = 16;
/** The members of a group share one scan of the topics for this long. */
const SCAN_LIFETIME_MS = 500;

type Matches = readonly string[] | string;

interface Entry {
  /** The result for each topic of the last scan. Undefined until the pattern is known to be valid. */
  results: ReadonlyMap<string, boolean> | undefined;
  /** The outcome of the last scan that finished. */
  last: Matches | undefined;
  scan: Promise<Matches> | undefined;
  expiresAt: number;
}

export class TopicPatterns {
  readonly #storage: StorageAdapter;
  readonly #clock: Clock;
  readonly #thread: JobThread<Job, JobResult>;
  readonly #entries = lruCache<string, Entry>(MAX_CACHED_PATTERNS);
  /** The user of each scan in progress. */
  readonly #scanUsers: string[] = [];

  constructor(storage: StorageAdapter, clock: Clock, logger: Logger) {
    this.#storage = storage;
    this.#clock = clock;
    this.#thread = new JobThread({
      name: 'patterns',
      what: 'the thread',
      entry: [import.meta.url, 'pattern-worker'],
      // clients retry without showing an error
      onFailure: (err) => logger.error({ err }, 'the thread that matches regular expressions has failed'),
    });
  }

  /**
   * Returns the names of all matching topics, or the reason why the pattern is invalid. Of the internal topics, only
   * `__consumer_offsets` can match, as on Kafka.
   * While the thread is busy, a known pattern gets its previous result at once.
   * @throws COORDINATOR_LOADING if the pattern is new and too many scans are in progress
   * @throws IO_ERROR if the thread stops. The next call starts a new one.
   */
  async matching(pattern: string, user: string): Promise<Matches> {
    if (pattern.length > MAX_PATTERN_LENGTH || expandedSize(pattern) > MAX_EXPANDED_SIZE)
      return `the regular expression is too large: it may have ${MAX_PATTERN_LENGTH} characters, and ${MAX_EXPANDED_SIZE} with its repetitions written out`;
    const entry = this.#entries.get(pattern) ?? { results: undefined, last: undefined, scan: undefined, expiresAt: 0 };
    const { isBusy } = this.#thread;
    const isDue = entry.scan === undefined && entry.expiresAt <= this.#clock.monotonic();
    if (isDue && this.#hasRoom(user)) this.#startScan(pattern, entry, user);
    const matches = isBusy ? (entry.last ?? entry.scan) : (entry.scan ?? entry.last);
    if (matches === undefined)
      throw new RobustError('COORDINATOR_LOADING', 'too many regular expressions are being matched: try again', {
        retryable: true,
      });
    this.#entries.set(pattern, entry);
    return matches;
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  #hasRoom(user: string): boolean {
    const users = this.#scanUsers;
    return users.length < MAX_SCANS && users.filter((other) => other === user).length < MAX_SCANS_PER_USER;
  }

  #startScan(pattern: string, entry: Entry, user: string): void {
    this.#scanUsers.push(user);
    entry.scan = this.#scan(pattern, entry)
      .then((matches) => {
        entry.last = matches;
        entry.expiresAt = this.#clock.monotonic() + SCAN_LIFETIME_MS;
        return matches;
      })
      .finally(() => {
        entry.scan = undefined;
        this.#scanUsers.splice(this.#scanUsers.indexOf(user), 1);
      });
    // nobody may be waiting, and the next call repeats a scan that failed
    entry.scan.catch(() => {});
  }

  async #scan(pattern: string, entry: Entry): Promise<Matches> {
    const known = entry.results;
    const names = [...listedTopics(this.#storage)]
      .filter(({ internal, name }) => !internal || name === OFFSETS_TOPIC)
      .map(({ name }) => name);
    const unknown = names.filter((name) => known?.has(name) !== true);
    const results = new Map(names.map((name) => [name, known?.get(name) ?? false]));
    const longest = unknown.reduce((max, { length }) => Math.max(max, length), 1);
    const perJob = Math.min(Math.ceil(COST_PER_JOB / (expandedSize(pattern) * longest)), MAX_NAMES_PER_JOB);
    // a new pattern is compiled even if there are no topics, to validate it
    for (let at = 0; at < unknown.length || (at === 0 && known === undefined); at += perJob) {
      const some = unknown.slice(at, at + perJob);
      const result = await this.#thread.run({ pattern, names: some }).catch((error) => {
        throw threadError('matching a regular expression', error);
      });
      if (typeof result === 'string') return result;
      for (const [index, name] of some.entries()) results.set(name, result[index] === true);
    }
    entry.results = results;
    return names.filter((name) => results.get(name));
  }
}

/** An upper bound that needs no parser: a repeated group is assumed to contain everything before it. */
function expandedSize(pattern: string): number {
  let size = 0;
  let end = 0;
  for (const { 0: text, 1: min, 2: max, index } of pattern.matchAll(/\{(\d+)(?:,(\d*))?\}/g)) {
    size += index - end;
    end = index + text.length;
    const repeatsGroup = pattern.endsWith(')', index) || pattern.endsWith('\\E', index);
    size += (repeatsGroup ? size : 2) * Math.max(Number(min), Number(max ?? 0));
    if (size > MAX_EXPANDED_SIZE) return size;
  }
  return size + pattern.length - end;
}

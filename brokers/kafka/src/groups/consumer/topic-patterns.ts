/**
 * Matches regular-expression subscriptions against topic names. Clients write them for RE2/J, and `re2js` is a port of
 * it. Matching takes linear time, and the size of a pattern is checked before it is compiled.
 */
import { createRequire } from 'node:module';
import { lruSet } from '@robustmq/broker-common/internal';
import { type Clock, Pace, type StorageAdapter } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';

const MAX_PATTERN_LENGTH = 2000;
/** The limit on a pattern's size with its counted repetitions written out. */
const MAX_EXPANDED_SIZE = 4000;
/** Compiling a Unicode class, or a range of characters beyond ASCII, costs as much as this many other characters. */
const UNICODE_SIZE = 1000;
const MAX_CACHED_PATTERNS = 256;
/** The members of a group share one scan of the topics for this long. */
const SCAN_LIFETIME_MS = 500;

interface Compiled {
  /** Whether the whole text matches. */
  matches(text: string): boolean;
}

interface Entry {
  readonly compiled: Compiled;
  /** The result for each topic of the last scan. */
  results: ReadonlyMap<string, boolean>;
  scan: Promise<readonly string[]> | undefined;
  expiresAt: number;
}

export class TopicPatterns {
  readonly #storage: StorageAdapter;
  readonly #clock: Clock;
  readonly #entries = new Map<string, Entry>();

  constructor(storage: StorageAdapter, clock: Clock) {
    this.#storage = storage;
    this.#clock = clock;
  }

  /** Returns the names of all matching topics except internal ones, or the reason why the pattern is invalid. */
  async matching(pattern: string): Promise<readonly string[] | string> {
    const entry = this.#entries.get(pattern) ?? newEntry(pattern);
    if (typeof entry === 'string') return entry;
    lruSet(this.#entries, pattern, entry, MAX_CACHED_PATTERNS);
    if (entry.scan === undefined || entry.expiresAt <= this.#clock.monotonic()) entry.scan = this.#scan(entry);
    return entry.scan;
  }

  async #scan(entry: Entry): Promise<readonly string[]> {
    entry.expiresAt = Number.POSITIVE_INFINITY;
    const names = [...this.#storage.topics()].filter(({ internal }) => !internal).map(({ name }) => name);
    const results = new Map<string, boolean>();
    const pace = new Pace(this.#clock);
    try {
      for (const name of names) {
        const known = entry.results.get(name);
        results.set(name, known ?? entry.compiled.matches(name));
        const turn = known === undefined ? pace.turn() : pace.step();
        if (turn !== undefined) await turn;
      }
    } finally {
      entry.expiresAt = this.#clock.monotonic() + SCAN_LIFETIME_MS;
    }
    entry.results = results;
    return names.filter((name) => results.get(name));
  }
}

function newEntry(pattern: string): Entry | string {
  if (pattern.length > MAX_PATTERN_LENGTH || expandedSize(pattern) > MAX_EXPANDED_SIZE)
    return `the regular expression is too large: it may have ${MAX_PATTERN_LENGTH} characters, and ${MAX_EXPANDED_SIZE} with its repetitions written out`;
  // loaded on first use, to keep it out of the startup time
  const { RE2JS }: { RE2JS: { compile(pattern: string): Compiled } } = createRequire(import.meta.url)('re2js');
  try {
    return { compiled: RE2JS.compile(pattern), results: new Map(), scan: undefined, expiresAt: 0 };
  } catch (error) {
    return `the regular expression is not valid RE2 syntax: ${errorMessage(error)}`;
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
  const unicode = pattern.match(/\\[pP]|\\x\{|[^\0-\x7f]/g)?.length ?? 0;
  return size + pattern.length - end + unicode * UNICODE_SIZE;
}

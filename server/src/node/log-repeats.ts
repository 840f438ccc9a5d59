import type { Clock, Timer } from '@robustmq/core';

/** A parsed line of pino. */
export interface LogEntry {
  readonly level: string;
  readonly time: string;
  readonly msg: string;
  /** The subject whose state the line reports, such as `node/3`. */
  readonly stateOf?: unknown;
  readonly err?: {
    readonly code?: unknown;
    readonly message?: unknown;
    readonly stack?: unknown;
    readonly hint?: unknown;
  };
  readonly [field: string]: unknown;
}

interface Fault {
  last: LogEntry;
  /** In monotonic ms, like `writtenAt`. */
  lastAt: number;
  writtenAt: number;
  repeated: number;
  timer?: Timer;
}

const FIRST_SUMMARY_MS = 60_000;
const MAX_SUMMARY_MS = 3_600_000;
/** A fault that has not occurred for this long has ended. */
const QUIET_MS = 5 * 60_000;
/** Beyond this, new faults are told apart only by their level, message and code. */
const MAX_DETAILED = 1000;
const MAX_FAULTS = 2 * MAX_DETAILED;
/** These errors concern a whole store, whichever shard or object meets them. */
export const OUTAGE_CODES: RegExp = /^(STORE_\w+|META_UNAVAILABLE|DISK_FULL)$/;

/**
 * Writes a warning or an error once, and its repeats as summaries at doubling intervals. A fault with a subject ends
 * when its subject reports another state, so the last line about a subject is never a summary of an earlier state.
 */
export class LogRepeats {
  readonly #clock: Clock;
  readonly #write: (entry: LogEntry) => void;
  /** Oldest first. */
  readonly #faults = new Map<string, Fault>();

  constructor(clock: Clock, write: (entry: LogEntry) => void) {
    this.#clock = clock;
    this.#write = write;
  }

  add(entry: LogEntry): void {
    const isFault = entry.level === 'warn' || entry.level === 'error';
    if (isFault && !this.#isNew(entry)) return;
    if (!isFault && entry.stateOf !== undefined) this.#end(this.#keyOf(entry));
    this.#write(entry);
  }

  flush(): void {
    for (const key of this.#faults.keys()) this.#end(key);
  }

  /** A subject has one fault at a time. */
  #keyOf(entry: LogEntry): string {
    if (entry.stateOf !== undefined) return JSON.stringify({ stateOf: entry.stateOf });
    const detailed = detailsOf(entry);
    const isFull = this.#faults.size >= MAX_DETAILED && !this.#faults.has(detailed);
    return isFull ? JSON.stringify([entry.level, entry.msg, entry.err?.code]) : detailed;
  }

  #isNew(entry: LogEntry): boolean {
    const key = this.#keyOf(entry);
    const now = this.#clock.monotonic();
    const known = this.#faults.get(key);
    if (known !== undefined && now - known.lastAt < QUIET_MS && !isOtherState(known.last, entry)) {
      Object.assign(known, { last: entry, lastAt: now, repeated: known.repeated + 1 });
      return false;
    }
    this.#end(key);
    if (this.#faults.size >= MAX_FAULTS) this.#end(this.#faults.keys().next().value ?? '');
    const fault: Fault = { last: entry, lastAt: now, writtenAt: now, repeated: 0 };
    this.#faults.set(key, fault);
    this.#schedule(key, fault, FIRST_SUMMARY_MS);
    return true;
  }

  #schedule(key: string, fault: Fault, delayMs: number): void {
    fault.timer = this.#clock.timer(delayMs, () => {
      if (this.#clock.monotonic() - fault.lastAt >= QUIET_MS) return this.#end(key);
      this.#summarize(fault);
      this.#schedule(key, fault, Math.min(2 * delayMs, MAX_SUMMARY_MS));
    });
  }

  #end(key: string): void {
    const fault = this.#faults.get(key);
    if (fault === undefined) return;
    this.#faults.delete(key);
    fault.timer?.cancel();
    this.#summarize(fault);
  }

  #summarize(fault: Fault): void {
    const { last, repeated, writtenAt } = fault;
    if (repeated === 0) return;
    Object.assign(fault, { repeated: 0, writtenAt: this.#clock.monotonic() });
    const seconds = Math.round((fault.writtenAt - writtenAt) / 1000);
    // the last repeat may be old, and a line's time must not precede that of the line before it
    this.#write({ ...last, time: new Date(this.#clock.wall()).toISOString(), repeated, seconds, lastAt: last.time });
  }
}

function isOtherState(last: LogEntry, entry: LogEntry): boolean {
  return entry.stateOf !== undefined && detailsOf(last) !== detailsOf(entry);
}

/** Lines with the same details report the same fault. Numbers in an error's message are ignored. */
function detailsOf({ time: _time, err, ...fields }: LogEntry): string {
  // a health report has its error as text, which starts with the code
  const isReport = err === undefined && typeof fields.detail === 'string';
  const message = String(isReport ? fields.detail : (err?.message ?? JSON.stringify(err)));
  const code = isReport ? message.split(':')[0] : err?.code;
  if (!OUTAGE_CODES.test(String(code))) return JSON.stringify([fields, message.replace(/\b\d+\b/g, '')]);
  // removes the keys of objects, but not the store's URL
  const cause = message.split(' ').filter((word) => !/^[^:]*\//.test(word));
  return JSON.stringify([fields.level, fields.msg, fields.engine, cause.join(' ').replace(/\b\d+\b(?= )/g, '')]);
}

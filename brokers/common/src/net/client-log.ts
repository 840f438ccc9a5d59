import type { Clock, Logger } from '@robustmq/core';

/** The minimum interval between similar lines. Refused clients retry, some a hundred times a second. */
const QUIET_MS = 60_000;
const MAX_LINES = 1000;
/** Client ids and reasons are truncated to this length. */
const MAX_NAME_LENGTH = 100;

interface LoggedLine {
  /** When the line was last written, in monotonic ms. */
  readonly at: number;
  /** How many similar lines have been suppressed since. */
  suppressed: number;
}

/**
 * Rate-limits the log lines that clients can cause to one per minute for each kind and client. The next line reports
 * how many were suppressed. The number of tracked lines is bounded, and lines beyond that bound share a single limit.
 */
export class LogLimit {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #quietMs: number;
  readonly #maxLines: number;
  /** Oldest first. */
  readonly #lines = new Map<string, LoggedLine>();
  #others: LoggedLine = { at: Number.NEGATIVE_INFINITY, suppressed: 0 };

  constructor(clock: Pick<Clock, 'monotonic'>, bounds: { readonly quietMs?: number; readonly maxLines?: number } = {}) {
    this.#clock = clock;
    this.#quietMs = bounds.quietMs ?? QUIET_MS;
    this.#maxLines = bounds.maxLines ?? MAX_LINES;
  }

  /** @returns extra fields for the line, usually none, or undefined if the line is suppressed */
  admit(
    kind: string,
    client: string,
  ): { readonly suppressed?: number; readonly suppressedOfOthers?: number } | undefined {
    const key = `${kind}\n${client}`;
    const now = this.#clock.monotonic();
    const known = this.#lines.get(key);
    if (known !== undefined && now - known.at < this.#quietMs) {
      known.suppressed++;
      return undefined;
    }
    this.#lines.delete(key);
    if (this.#tryFreeSlot(now)) this.#lines.set(key, { at: now, suppressed: 0 });
    else if (now - this.#others.at < this.#quietMs) {
      this.#others.suppressed++;
      return undefined;
    } else this.#others = { at: now, suppressed: this.#others.suppressed };
    const { suppressed: ofOthers } = this.#others;
    this.#others.suppressed = 0;
    return {
      ...(known !== undefined && known.suppressed > 0 && { suppressed: known.suppressed }),
      ...(ofOthers > 0 && { suppressedOfOthers: ofOthers }),
    };
  }

  /**
   * Evicts the oldest line if its minute is over. Its suppressed count is reported with the next line of any client.
   */
  #tryFreeSlot(now: number): boolean {
    if (this.#lines.size < this.#maxLines) return true;
    for (const [key, { at, suppressed }] of this.#lines) {
      if (now - at < this.#quietMs) return false;
      this.#lines.delete(key);
      this.#others.suppressed += suppressed;
      return true;
    }
    return false;
  }
}

/**
 * A rate-limited logger for one client's connection. The message identifies the kind of line, so it must be constant,
 * and variable parts belong in the fields. Debug lines are not limited.
 */
export class ClientLog implements Logger {
  /** The client's id, once it has sent one. */
  clientId: string | null = null;
  readonly #limit: LogLimit;
  readonly #logger: Logger;
  readonly #host: string;

  /** `host`: the client's address without the port, which changes when it reconnects. */
  constructor(limit: LogLimit, logger: Logger, host: string) {
    this.#limit = limit;
    this.#logger = logger;
    this.#host = host;
  }

  debug(fields: object, message: string): void {
    this.#logger.debug(fields, message);
  }

  info(fields: object, message: string): void {
    this.#write('info', fields, message);
  }

  warn(fields: object, message: string): void {
    this.#write('warn', fields, message);
  }

  error(fields: object, message: string): void {
    this.#write('error', fields, message);
  }

  /**
   * Like `info`, but limited per reason, so that frequent disconnects do not hide why a client was refused. Numbers in
   * the reason are ignored.
   */
  ended(fields: { readonly why: string; readonly [name: string]: unknown }, message: string): void {
    this.#write('info', fields, message, `${message}\n${fields.why.slice(0, MAX_NAME_LENGTH).replace(/\d+/g, '')}`);
  }

  child(fields: object): ClientLog {
    const child = new ClientLog(this.#limit, this.#logger.child(fields), this.#host);
    child.clientId = this.clientId;
    return child;
  }

  #write(level: 'info' | 'warn' | 'error', fields: object, message: string, kind = message): void {
    const clientId = this.clientId?.slice(0, MAX_NAME_LENGTH);
    const suppressionFields = this.#limit.admit(kind, `${this.#host} ${clientId ?? ''}`);
    if (suppressionFields !== undefined)
      this.#logger[level]({ ...(clientId && { clientId }), ...fields, ...suppressionFields }, message);
  }
}

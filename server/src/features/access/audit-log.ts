import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { AuditEvent } from '@robustmq/broker-common/internal/access';
import { LogLimit } from '@robustmq/broker-common/internal/net';
import { type Clock, type Logger, nodeFileSystem } from '@robustmq/core';
import { type Problem, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { whyFailed } from './why-failed.ts';

const RETRY_MS = 1000;
/** A change waits this long for its line. After that, none waits until a write has succeeded. */
const SYNC_TIMEOUT_MS = 2000;
/** Maximum lines buffered while writes fail; further lines are dropped and counted. */
const MAX_WAITING = 10_000;

/**
 * Records who did what, one JSON object per line. The file is opened for each write, so it can be rotated at any time.
 */
export class AuditLog {
  readonly #file: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #limit: LogLimit;
  readonly #closed = new AbortController();
  #lines: string[] = [];
  #lost = 0;
  /** Why the last write failed. */
  #failure: string | undefined;
  /** The lines of changes that were recorded, and how many of them are on disk. */
  #changes = 0;
  #syncedChanges = 0;
  #currentWrite: Promise<boolean> = Promise.resolve(true);
  #writing: Promise<void> | undefined;

  constructor(file: string, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#file = file;
    this.#clock = clock;
    this.#logger = logger;
    this.#limit = new LogLimit(clock);
  }

  /** Identical refusals are written once a minute, with a count of the suppressed ones. */
  record(event: AuditEvent): void {
    const { event: kind, user = '', host = '', resource = '', name = '' } = event;
    const admitted = event.allowed ? {} : this.#limit.admit(`${kind} ${resource} ${name}`, `${user} ${host}`);
    if (admitted === undefined) return;
    if (this.#lines.length >= MAX_WAITING) this.#lost++;
    else
      this.#lines.push(
        `${JSON.stringify({ time: new Date(this.#clock.wall()).toISOString(), ...event, ...admitted })}\n`,
      );
    if (event.allowed && kind !== 'login') this.#changes++;
    this.#writing ??= this.#writeAll();
  }

  /** Resolves when the lines of all changes so far are on disk, or the file is failing. */
  async synced(): Promise<void> {
    for (const wanted = this.#changes; this.#syncedChanges < wanted && this.#failure === undefined;) {
      if (this.#closed.signal.aborted) return;
      if (!(await settlesWithin(this.#clock, SYNC_TIMEOUT_MS, this.#currentWrite)))
        this.#failure ??= `a write takes more than ${SYNC_TIMEOUT_MS} ms`;
    }
  }

  /** For `/readyz`. */
  warnings(): Problem[] {
    return this.#failure === undefined
      ? []
      : [{ code: 'AUDIT_FILE_FAILING', where: 'access.auditFile', detail: this.#failure }];
  }

  /** Flushes the remaining lines. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#writing;
    await this.#write();
  }

  /** Lines that arrive during a write share the next one. */
  async #writeAll(): Promise<void> {
    const { signal } = this.#closed;
    do {
      this.#currentWrite = this.#write();
      if (!(await this.#currentWrite)) await sleep({ clock: this.#clock, signal }, RETRY_MS);
    } while (this.#lines.length > 0 && !signal.aborted);
    this.#writing = undefined;
  }

  /** @returns false if the write failed */
  async #write(): Promise<boolean> {
    const lines = this.#lines;
    if (lines.length === 0) return true;
    this.#lines = [];
    const changes = this.#changes;
    try {
      await append(this.#file, lines.join(''), changes > this.#syncedChanges);
      this.#syncedChanges = changes;
      if (this.#lost > 0) this.#logger.error({ file: this.#file, events: this.#lost }, 'audit events were lost');
      this.#lost = 0;
      this.#failure = undefined;
      return true;
    } catch (err) {
      if (this.#failure === undefined) this.#logger.error({ err, file: this.#file }, 'the audit log cannot be written');
      this.#failure = whyFailed(err);
      this.#lines = [...lines, ...this.#lines].slice(0, MAX_WAITING);
      return false;
    }
  }
}

async function append(path: string, text: string, needsSync: boolean): Promise<void> {
  const file = await open(path, 'a', 0o600);
  try {
    const before = await file.stat();
    await file.appendFile(text);
    // a pipe or terminal, such as /dev/stdout, cannot be synced
    if (!before.isFile()) return;
    if (needsSync) await file.datasync();
    // the node may lack the permission to read the directory
    if (before.size === 0) await nodeFileSystem.syncDirectory(dirname(path)).catch(() => {});
  } finally {
    await file.close();
  }
}

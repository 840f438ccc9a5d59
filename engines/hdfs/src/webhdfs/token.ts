/**
 * The delegation token sent with requests: either a fixed token, or the content of a file that another process keeps up
 * to date.
 */

import { readFile } from 'node:fs/promises';
import type { Clock } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { StoreError } from '@robustmq/engine-objects';

/** How often the file is reread while requests are being made. */
const POLL_INTERVAL_MS = 1000;
/** Far larger than any real token. */
const MAX_TOKEN_BYTES = 16 * 1024;

/** Errors that a different token may fix. */
export const TOKEN_ERRORS: ReadonlySet<string> = new Set(['expired', 'credentials']);

export interface DelegationToken {
  /** The token for the next request. */
  readonly current: string;
  /** Call this before each request. @throws StoreError if no token has been read yet */
  refresh(): Promise<void>;
  /**
   * Called after the server has rejected `refused`.
   * @returns whether a different token is available now
   * @throws if no token can be read
   */
  isRenewed(refused: string): Promise<boolean>;
}

export function fixedToken(token: string): DelegationToken {
  return { current: token, refresh: async () => {}, isRenewed: async () => false };
}

export class TokenFile implements DelegationToken {
  current = '';
  readonly #path: string;
  readonly #clock: Clock;
  #refreshedAt = 0;

  /** A node can start before the file has a token, and serve the data on other engines. */
  static async open(path: string, clock: Clock): Promise<TokenFile> {
    const file = new TokenFile(path, clock);
    await file.refresh().catch(() => {}); // the first request reports the error
    return file;
  }

  private constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  async refresh(): Promise<void> {
    const now = this.#clock.monotonic();
    if (this.current !== '' && now - this.#refreshedAt < POLL_INTERVAL_MS) return;
    this.#refreshedAt = now;
    try {
      this.current = await readToken(this.#path);
    } catch (cause) {
      // keep the current token, which has not been rejected: the file may be in the middle of a rewrite
      if (this.current !== '') return;
      throw new StoreError('credentials', errorMessage(cause), { mayBeApplied: false, cause });
    }
  }

  async isRenewed(refused: string): Promise<boolean> {
    // another request has already loaded a new token
    if (this.current !== refused) return true;
    try {
      this.current = await readToken(this.#path);
    } catch (cause) {
      throw new StoreError('credentials', `the token was rejected, and ${errorMessage(cause)}`, {
        mayBeApplied: false,
        cause,
      });
    }
    return this.current !== refused;
  }
}

/** @throws Error */
async function readToken(path: string): Promise<string> {
  const token = await readFile(path, 'latin1').then(
    (text) => text.trim(),
    (cause: NodeJS.ErrnoException) => {
      throw new Error(`delegationTokenFile ${path} cannot be read: ${cause.code ?? cause.message}`, { cause });
    },
  );
  if (token === '') throw new Error(`delegationTokenFile ${path} is empty`);
  // for example, a binary file written by `hdfs fetchdt`
  if (!/^[\x21-\x7e]+$/.test(token) || token.length > MAX_TOKEN_BYTES)
    throw new Error(`delegationTokenFile ${path} does not contain a token in one line of text`);
  return token;
}

import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { isDeepStrictEqual } from 'node:util';
import { type Clock, RobustError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { tooManyValues } from '../../admin/bodies.ts';
import type { RequestPacer } from './request-pacer.ts';

export interface SourceRegistryOptions extends NonNullable<SourceConfig['schemaRegistry']> {
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly pacer: RequestPacer;
}

interface Answer {
  readonly status: number | undefined;
  readonly retryAfter: string | undefined;
  readonly text: string;
}

/** Enough for the names of as many subjects as our registry holds. */
const MAX_RESPONSE_BYTES = 33_554_432;
const MAX_LISTED = 1_000_000;
/** The default limits of registries are multiples of this. */
const ROUND_LIMIT = 1000;
const MIN_HOLD_MS = 1000;
const MAX_HOLD_MS = 600_000;
const HEADERS = { accept: 'application/vnd.schemaregistry.v1+json', 'confluent-accept-unknown-properties': 'true' };

/** Reads a registry that has Confluent's API. It sends only GET requests, and follows no redirects. */
export class SourceRegistry {
  /** How many requests succeeded, and how many got no response at all. */
  answered = 0;
  unanswered = 0;
  readonly #options: SourceRegistryOptions;

  constructor(options: SourceRegistryOptions) {
    this.#options = options;
  }

  /** @returns undefined if the registry has no such item; @throws SOURCE_UNAVAILABLE */
  async get(path: string): Promise<unknown> {
    const { clock, timeoutMs, signal, pacer } = this.#options;
    const deadline = clock.monotonic() + timeoutMs;
    while (await pacer.wait(deadline, signal)) {
      const answer = await this.#ask(path);
      if (answer.status === 200) this.answered++;
      const holdMs = holdMsOf(answer, clock.wall());
      if (holdMs === undefined) return parse(answer);
      pacer.hold(holdMs);
    }
    throw unavailable(`it limits the rate of requests, and allows none within ${timeoutMs} ms`);
  }

  /** @throws SOURCE_UNAVAILABLE */
  async list<Item>(path: string, isItem: (item: unknown) => item is Item): Promise<Item[]> {
    const items = (await this.get(path)) ?? [];
    if (Array.isArray(items) && items.every(isItem)) return items;
    throw unavailable('the response is not the expected list');
  }

  /**
   * Reads a list to its end. `path` must have a query. A short page may not be the last, since registries cap them.
   * @throws SOURCE_UNAVAILABLE
   */
  async *pages<Item>(path: string, isItem: (item: unknown) => item is Item): AsyncGenerator<Item[]> {
    let first: Item | undefined;
    for (let offset = 0; offset < MAX_LISTED;) {
      const page = await this.list(offset === 0 ? path : `${path}&offset=${offset}`, isItem);
      if (page.length === 0) return;
      // this registry ignores the offset
      if (isDeepStrictEqual(page[0], first)) {
        if (page.length % ROUND_LIMIT === 0) throw incompleteListing();
        return;
      }
      yield page;
      [first, offset] = [page[0], offset + page.length];
    }
    throw unavailable(`a list has more than ${MAX_LISTED} items`);
  }

  async #ask(path: string): Promise<Answer> {
    const { clock, timeoutMs, signal } = this.#options;
    const timeout = new AbortController();
    const timer = clock.timer(timeoutMs, () => timeout.abort());
    try {
      const response = await this.#send(path, AbortSignal.any([signal, timeout.signal]));
      return {
        status: response.statusCode,
        retryAfter: response.headers['retry-after'],
        text: await readText(response),
      };
    } catch (error) {
      this.unanswered++;
      throw unavailable(timeout.signal.aborted ? `no response within ${timeoutMs} ms` : errorMessage(error));
    } finally {
      timer.cancel();
    }
  }

  async #send(path: string, signal: AbortSignal): Promise<IncomingMessage> {
    const { url, user, password, authorities } = this.#options;
    const base = new URL(url);
    const { get } = process.getBuiltinModule(base.protocol === 'https:' ? 'node:https' : 'node:http');
    const options = {
      path: base.pathname.replace(/\/$/, '') + path,
      headers: HEADERS,
      signal,
      ...(user !== undefined && { auth: `${user}:${password}` }),
      ...(authorities !== undefined && { ca: await readFile(authorities) }),
    };
    return await new Promise((resolve, reject) => get(base, options, resolve).on('error', reject));
  }
}

export function incompleteListing(): RobustError {
  return unavailable('it lists only some of its subjects. Raise its limit on the length of that list');
}

/** Retry-After is a number of seconds or a date (RFC 9110, 10.2.3). */
function holdMsOf({ status, retryAfter = '' }: Answer, now: number): number | undefined {
  if (status !== 429 && (status !== 503 || retryAfter === '')) return undefined;
  const ms = /^[\d.]+$/.test(retryAfter) ? 1000 * Number(retryAfter) : Date.parse(retryAfter) - now;
  return Math.min(Math.max(ms || 0, MIN_HOLD_MS), MAX_HOLD_MS);
}

function parse({ status, text }: Answer): unknown {
  // a 404 without one of the registry's own codes means that the URL is wrong
  if (status === 404 && /"error_code"\s*:\s*404\d\d/.test(text)) return undefined;
  if (status !== 200) throw unavailable(`status ${status}`);
  if (tooManyValues(text) !== undefined) throw unavailable('the response has too many values');
  try {
    return JSON.parse(text);
  } catch {
    throw unavailable('the response is not JSON');
  }
}

async function readText(response: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    bytes += chunk.length;
    if (bytes > MAX_RESPONSE_BYTES) throw new Error(`the response has more than ${MAX_RESPONSE_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function unavailable(why: string): RobustError {
  return new RobustError('SOURCE_UNAVAILABLE', `the source's schema registry cannot be read: ${why}`, {
    hint: "Check that it runs, and the source's setting schemaRegistry",
    retryable: true,
  });
}

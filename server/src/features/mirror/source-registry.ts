import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { type Clock, RobustError } from '@robustmq/core';
import { errorMessage, type SourceConfig } from '@robustmq/core/internal';
import { tooManyValues } from '../../admin/bodies.ts';

export interface SourceRegistryOptions extends NonNullable<SourceConfig['schemaRegistry']> {
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Enough for the names of as many subjects as our registry holds. */
const MAX_RESPONSE_BYTES = 33_554_432;
const HEADERS = { accept: 'application/vnd.schemaregistry.v1+json', 'confluent-accept-unknown-properties': 'true' };

/** Reads a registry that has Confluent's API. It sends only GET requests, and follows no redirects. */
export class SourceRegistry {
  readonly #options: SourceRegistryOptions;

  constructor(options: SourceRegistryOptions) {
    this.#options = options;
  }

  /** @returns undefined if the registry has no such item; @throws SOURCE_UNAVAILABLE */
  async get(path: string): Promise<unknown> {
    const { clock, timeoutMs, signal } = this.#options;
    const timeout = new AbortController();
    const timer = clock.timer(timeoutMs, () => timeout.abort());
    try {
      const response = await this.#send(path, AbortSignal.any([signal, timeout.signal]));
      const text = await readText(response);
      // a 404 without one of the registry's own codes means that the URL is wrong
      if (response.statusCode === 404 && /"error_code"\s*:\s*404\d\d/.test(text)) return undefined;
      if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
      if (tooManyValues(text) !== undefined) throw new Error('the response has too many values');
      return JSON.parse(text);
    } catch (error) {
      if (timeout.signal.aborted) throw unavailable(`no response within ${timeoutMs} ms`);
      throw unavailable(error instanceof SyntaxError ? 'the response is not JSON' : errorMessage(error));
    } finally {
      timer.cancel();
    }
  }

  /** @throws SOURCE_UNAVAILABLE */
  async list<Item>(path: string, isItem: (item: unknown) => item is Item): Promise<Item[]> {
    const items = (await this.get(path)) ?? [];
    if (Array.isArray(items) && items.every(isItem)) return items;
    throw unavailable('the response is not the expected list');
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

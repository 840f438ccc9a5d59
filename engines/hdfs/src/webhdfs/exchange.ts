/**
 * One HTTP request over `node:http`. `fetch` and `undici` cannot be used: a DataNode sends an unsolicited `100
 * Continue`, which they treat as a malformed response.
 */
import { type ClientRequest, request as httpRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import type { SecureContext } from 'node:tls';
import { StoreError } from '@robustmq/engine-objects';
import { wasNeverSent } from '@robustmq/engine-objects/internal';

export interface ExchangeOptions extends Pick<RequestOptions, 'agent'> {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly headers: Readonly<Record<string, string>>;
  /** Used for https only. */
  readonly tls: Tls;
  readonly what: string;
}

/** Created once, because building a context from hundreds of certificates is too slow to do for each request. */
export interface Tls {
  readonly secureContext?: SecureContext;
}

/** A request whose headers have been sent and whose body can be written. */
export class Exchange {
  readonly #request: ClientRequest;
  readonly #response: Promise<IncomingMessage>;
  readonly #what: string;
  #failure: StoreError | undefined;
  #receivedResponse: IncomingMessage | undefined;
  #isSent = false;
  #wasAnsweredEarly = false;

  constructor(url: URL, { method, headers, agent, tls, what }: ExchangeOptions) {
    this.#what = what;
    const options = { method, headers: { ...headers }, ...(agent === undefined ? {} : { agent }) };
    this.#request = url.protocol === 'https:' ? httpsRequest(url, { ...options, ...tls }) : httpRequest(url, options);
    this.#response = new Promise((resolve, reject) => {
      this.#request.once('response', (response) => {
        this.#receivedResponse = response;
        this.#wasAnsweredEarly = !this.#isSent;
        resolve(response);
      });
      this.#request.on('error', (error: NodeJS.ErrnoException) => {
        this.#failure = connectionError(what, error);
        reject(this.#failure);
      });
    });
    this.#response.catch(() => {}); // the caller of `end` gets the error
  }

  /** Whether the request used a pooled connection that the server had already closed, so that it had no effect. */
  get hitClosedConnection(): boolean {
    return this.#request.reusedSocket && this.#failure !== undefined && this.#receivedResponse === undefined;
  }

  /** The server did not wait for the end of the body. */
  get wasAnsweredEarly(): boolean {
    return this.#wasAnsweredEarly;
  }

  /** The caller may reuse the chunk once this resolves. Does nothing if the server has already responded. */
  async write(chunk: Uint8Array): Promise<void> {
    if (this.#receivedResponse !== undefined || chunk.length === 0) return;
    await new Promise<void>((resolve, reject) => {
      // a response in the middle of the body is a rejection, which `end` reports
      const stop = (): void => resolve();
      this.#request.once('response', stop);
      this.#request.write(chunk, (error) => {
        this.#request.off('response', stop);
        if (error === null || error === undefined || this.#receivedResponse !== undefined) resolve();
        else reject(this.#failure ?? connectionError(this.#what, error));
      });
    });
  }

  /** Ends the body and returns the response. */
  end(): Promise<IncomingMessage> {
    this.#isSent = true;
    this.#request.end();
    return this.#response;
  }

  destroy(): void {
    this.#request.on('error', () => {}); // errors caused by destroying the request are expected
    this.#request.destroy();
    this.#receivedResponse?.destroy();
  }
}

export function connectionError(what: string, error: NodeJS.ErrnoException): StoreError {
  // if several addresses were tried, the first error is enough
  const first = error instanceof AggregateError ? (error.errors[0] as NodeJS.ErrnoException | undefined) : error;
  const code = first?.code ?? error.code;
  // these TLS errors also occur in the middle of a request, so they mean a broken connection, not bad credentials
  const isBroken = /BAD_RECORD_MAC|UNEXPECTED_EOF/.test(code ?? '');
  const isTls =
    !isBroken && code !== undefined && /^(ERR_TLS|CERT_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO|ERR_SSL)/.test(code);
  const text = first?.message !== undefined && first.message !== '' ? first.message : (code ?? 'the connection broke');
  return new StoreError(isTls ? 'credentials' : 'unreachable', `${what}: ${text}`, {
    mayBeApplied: !isTls && !wasNeverSent(code),
    code,
    cause: error,
  });
}

/** Reads the whole body, up to `limit` bytes. @throws unreachable if the body is cut off */
export async function bodyOf(response: IncomingMessage, limit: number, what: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > limit)
        throw new StoreError('refused', `${what}: the response has more than ${limit} bytes`, { mayBeApplied: true });
      chunks.push(chunk);
    }
  } catch (error) {
    if (error instanceof StoreError) throw error;
    throw connectionError(what, error as NodeJS.ErrnoException); // streams fail with this type
  }
  return chunks.length === 1 && chunks[0] !== undefined ? chunks[0] : Buffer.concat(chunks);
}

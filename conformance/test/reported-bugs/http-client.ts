import { Agent, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { Readable } from 'node:stream';

export type ServiceSettings = { readonly host: string; readonly port: number; readonly namespace: string };
export type Reply = { readonly status: number; readonly body: Buffer };

interface Call {
  readonly query?: Record<string, string>;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: Uint8Array | Readable;
  readonly signal?: AbortSignal;
}

/** The connection broke in the body of a response. */
export class InterruptedError extends Error {
  readonly partial: Reply;

  constructor(partial: Reply, cause: unknown) {
    super('the response was interrupted', { cause });
    this.partial = partial;
  }
}

/** Makes one attempt per call. */
export class HttpClient {
  readonly #settings: ServiceSettings;
  readonly #agent = new Agent({ keepAlive: true });
  #isClosed = false;

  constructor(settings: ServiceSettings) {
    this.#settings = settings;
  }

  async send(method: string, route: string, { query, body, ...options }: Call): Promise<Reply> {
    if (this.#isClosed) throw new Error('the client is closed');
    const { host, port, namespace } = this.#settings;
    const path = `${route}?${new URLSearchParams({ ...query, namespace })}`;
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request({ ...options, host, port, method, path, agent: this.#agent, timeout: 30_000 }, resolve);
      sent.on('error', reject).on('timeout', () => sent.destroy(new Error('the request timed out')));
      if (body instanceof Readable) body.pipe(sent);
      else sent.end(body);
    });
    const status = response.statusCode ?? 0;
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of response) chunks.push(chunk);
    } catch (error) {
      throw new InterruptedError({ status, body: Buffer.concat(chunks) }, error);
    }
    return { status, body: Buffer.concat(chunks) };
  }

  close(): void {
    this.#isClosed = true;
    this.#agent.destroy();
  }
}

export function expectStatus(expected: number, { status, body }: Reply): Buffer {
  if (status !== expected) throw new Error(`the service answered with status ${status}`);
  return body;
}

/** A gateway can answer 404 too, so the body must be the service's. */
export function isMissing({ status, body }: Reply): boolean {
  return status === 404 && body.toString() === 'no such key';
}

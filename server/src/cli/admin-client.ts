import type { IncomingMessage } from 'node:http';
import { RobustError, redactUrl } from '@robustmq/core/internal/cli';
import type { Call } from './command.ts';

const DEFAULT_URL = 'http://127.0.0.1:9644';

/** Client for the Admin API of a running node. */
export class AdminClient {
  readonly #base: string;
  readonly #signal: AbortSignal;
  readonly #headers: Readonly<Record<string, string>>;

  constructor({ flags, io }: { readonly flags: Pick<Call['flags'], 'get'>; readonly io: Call['io'] }) {
    this.#base = (flags.get('admin') ?? io.env.ROBUST_ADMIN_URL ?? DEFAULT_URL).replace(/\/+$/, '');
    this.#signal = io.signal;
    const { ROBUST_USER: user, ROBUST_PASSWORD: password = '' } = io.env;
    this.#headers = user ? { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` } : {};
  }

  /** @throws the error returned by the node, or ADMIN_UNREACHABLE */
  async json<T>(method: string, path: string, body?: unknown): Promise<T> {
    const response = await this.#send(method, path, body);
    const text = await readAll(response);
    if ((response.statusCode ?? 500) >= 400) throw toError(text, response.statusCode ?? 500);
    // the response comes from our own server, so its shape is trusted
    return (text === '' ? undefined : JSON.parse(text)) as T;
  }

  get<T>(path: string): Promise<T> {
    return this.json('GET', path);
  }

  /** Yields each line of the response as it arrives. Sends a POST if there is a body. */
  async *lines(path: string, body?: unknown): AsyncIterable<string> {
    const response = await this.#send(body === undefined ? 'GET' : 'POST', path, body);
    if ((response.statusCode ?? 500) >= 400) throw toError(await readAll(response), response.statusCode ?? 500);
    let rest = '';
    response.setEncoding('utf8');
    for await (const chunk of response) {
      const parts = (rest + String(chunk)).split('\n');
      rest = parts.pop() ?? '';
      yield* parts;
    }
  }

  /** Returns status and text, also for error responses. */
  async text(path: string): Promise<{ readonly status: number; readonly text: string }> {
    const response = await this.#send('GET', path);
    return { status: response.statusCode ?? 500, text: await readAll(response) };
  }

  #send(method: string, path: string, body?: unknown): Promise<IncomingMessage> {
    const url = URL.parse(this.#base + path);
    if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
      throw new RobustError('USAGE', `${redactUrl(this.#base)} is not an http:// or https:// URL`, {
        hint: `For example: --admin ${DEFAULT_URL}`,
      });
    return new Promise((resolve, reject) => {
      const payload = body === undefined ? undefined : JSON.stringify(body);
      const headers = {
        ...this.#headers,
        ...(payload !== undefined && {
          'content-type': 'application/json',
          'content-length': Buffer.byteLength(payload),
        }),
      };
      // an import would load all of Node's HTTP, including WebSocket, and slow down every node start
      const { request } = process.getBuiltinModule(url.protocol === 'https:' ? 'node:https' : 'node:http');
      const sent = request(url, { method, headers, signal: this.#signal }, resolve);
      sent.on('error', (error) => reject(this.#signal.aborted ? error : this.#unreachable(error)));
      sent.end(payload);
    });
  }

  #unreachable(cause: Error): RobustError {
    const reason = (cause as NodeJS.ErrnoException).code ?? cause.message;
    const isDistrusted = /CERT|SIGNATURE/.test(reason);
    return new RobustError('ADMIN_UNREACHABLE', `cannot reach a node at ${redactUrl(this.#base)} (${reason})`, {
      hint: isDistrusted
        ? "Specify the CA that signed the node's certificate: NODE_EXTRA_CA_CERTS=ca.pem"
        : 'Start one with: robust-server start, or specify its address with --admin URL',
      cause,
    });
  }
}

async function readAll(response: IncomingMessage): Promise<string> {
  let text = '';
  response.setEncoding('utf8');
  for await (const chunk of response) text += String(chunk);
  return text;
}

function toError(text: string, status: number): RobustError {
  try {
    // the node's error body
    const { code, message, hint } = JSON.parse(text) as { code: string; message: string; hint?: string };
    if (typeof code === 'string') return new RobustError(code, message, hint === undefined ? {} : { hint });
  } catch {
    // not our error format; reported below
  }
  return new RobustError('ADMIN_UNREACHABLE', `the response (${status}) is not from a RobustMQ node`, {
    hint: 'Check that --admin URL points to the admin port',
  });
}

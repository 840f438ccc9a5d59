import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import {
  createServer,
  request as httpRequest,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { Socket } from 'node:net';
import { join } from 'node:path';

const HOST = '127.0.0.1';
export const CERT_FILE: string = join(import.meta.dirname, 'localhost-cert.pem');
export const KEY_FILE: string = join(import.meta.dirname, 'localhost-key.pem');

export type Responder = (request: IncomingMessage, response: ServerResponse) => void;

/** A mock HTTP server with scripted responses. */
export interface MockServer {
  readonly address: string;
  /** The requests in order of arrival, such as `GET GETFILESTATUS /path`. */
  readonly asked: readonly string[];
  readonly requests: readonly IncomingMessage[];
  readonly connections: number;
  answer: Responder;
  close(): Promise<void>;
}

/** @param tls `mutual` also requires a client certificate */
export async function startMockServer(answer: Responder, tls?: 'server' | 'mutual'): Promise<MockServer> {
  const mock = new MockHttpServer(answer, tls);
  await mock.listen();
  return mock;
}

/** Returns the address of a server that has stopped. */
export async function unreachableAddress(): Promise<string> {
  const mock = await startMockServer(() => {});
  await mock.close();
  return mock.address;
}

class MockHttpServer implements MockServer {
  answer: Responder;
  readonly asked: string[] = [];
  readonly requests: IncomingMessage[] = [];
  connections = 0;
  address = '';
  readonly #server: Server;
  readonly #scheme: string;

  constructor(answer: Responder, tls: 'server' | 'mutual' | undefined) {
    this.answer = answer;
    this.#scheme = tls === undefined ? 'http' : 'https';
    const listener: RequestListener = (request, response) => {
      const { pathname, searchParams } = new URL(request.url ?? '/', this.address);
      this.asked.push(`${request.method} ${searchParams.get('op')} ${pathname.replace('/webhdfs/v1', '')}`);
      this.requests.push(request);
      this.answer(request, response);
    };
    this.#server =
      tls === undefined
        ? createServer(listener)
        : createTlsServer(
            {
              cert: readFileSync(CERT_FILE),
              key: readFileSync(KEY_FILE),
              ...(tls === 'mutual' ? { requestCert: true, ca: readFileSync(CERT_FILE) } : {}),
            },
            listener,
          );
    this.#server.on(tls === undefined ? 'connection' : 'secureConnection', (socket: Socket) => {
      this.connections++;
      socket.on('error', () => {}); // the client disconnected
    });
  }

  async listen(): Promise<void> {
    this.#server.listen(0, HOST);
    await once(this.#server, 'listening');
    const found = this.#server.address();
    if (found === null || typeof found === 'string') throw new Error('the server has no port');
    this.address = `${this.#scheme}://${HOST}:${found.port}`;
  }

  async close(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = once(this.#server, 'close');
    this.#server.close();
    this.#server.closeAllConnections();
    await closed;
  }
}

export function json(status: number, body: unknown): Responder {
  return (request, response) => {
    request.resume();
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  };
}

export function text(status: number, body: string, headers: Readonly<Record<string, string>> = {}): Responder {
  return (request, response) => {
    request.resume();
    response.writeHead(status, headers).end(body);
  };
}

export function remoteException(status: number, exception: string, message: string): Responder {
  return json(status, { RemoteException: { exception, javaClassName: exception, message } });
}

/** Selects the response by WebHDFS operation. */
export function byOp(answers: Readonly<Record<string, Responder>>, others: Responder): Responder {
  return (request, response) => {
    const op = new URL(request.url ?? '/', `http://${HOST}`).searchParams.get('op') ?? '';
    (answers[op] ?? others)(request, response);
  };
}

export const STANDBY: Responder = remoteException(
  403,
  'StandbyException',
  'Operation category READ is not supported in state standby',
);
export const STARTING: Responder = remoteException(403, 'RetriableException', 'Namenode is in startup mode');

/** Redirects the request to a DataNode, as a NameNode does. */
export function redirectTo(address: () => string): Responder {
  return (request, response) => {
    request.resume();
    response.writeHead(307, { location: `${address()}${request.url}` }).end();
  };
}

/**
 * Proxies to another server and rewrites its redirects. An upstream connection failure closes the client's connection.
 */
export function proxyTo(address: string, redirect: (location: URL) => string = ({ href }) => href): Responder {
  return (asked, response) => {
    const { host: _host, ...headers } = asked.headers;
    const passed = httpRequest(`${address}${asked.url}`, { method: asked.method, headers, agent: false });
    passed.on('error', () => asked.socket.destroy());
    passed.on('response', (answer) => {
      const { location, ...rest } = answer.headers;
      const changed = location === undefined ? {} : { location: redirect(new URL(location)) };
      response.writeHead(answer.statusCode ?? 0, { ...rest, ...changed });
      answer.pipe(response);
    });
    asked.pipe(passed);
  };
}

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';

export interface MockService {
  readonly port: number;
  readonly requests: readonly IncomingMessage[];
}

/** Serves `respond` on loopback until the test ends. */
export async function mockService(
  respond: (response: ServerResponse, request: IncomingMessage) => void,
  server: Server = createServer(),
): Promise<MockService> {
  const requests: IncomingMessage[] = [];
  server.on('request', (request, response) => {
    requests.push(request);
    request.resume().on('end', () => respond(response, request));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { port: (server.address() as AddressInfo).port, requests }; // a TCP listener always has an AddressInfo
}

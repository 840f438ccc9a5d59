import { promises as dns } from 'node:dns';
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { processDescriptors } from '@robustmq/core/internal/runtime';
import type { FastifyInstance } from 'fastify';

/** Each connection may hold a request body, so their number is limited. */
const MAX_CONNECTIONS = 1024;

/**
 * Starts listening, with one server behind all addresses. Closing the app closes every connection.
 * @returns the port
 */
export async function listenAt(app: FastifyInstance, host: string, port: number): Promise<number> {
  const { server } = app;
  const sockets = new Set<Socket>();
  const extraServers: Server[] = [];
  server.maxConnections = MAX_CONNECTIONS;
  server.on('connection', (socket: Socket) => {
    if (!processDescriptors().admit(socket, 'admin')) return void socket.destroy();
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  });
  app.addHook('preClose', (done) => {
    for (const other of extraServers) other.close();
    // Node closes only connections that already speak HTTP, and would wait for one that is still in its TLS handshake
    for (const socket of sockets) socket.destroy();
    done();
  });
  // Fastify would create its own servers for the other addresses of this name, and those would not get renewed
  // certificates
  const found = host === 'localhost' ? await dns.lookup(host, { all: true }) : [];
  const [first = host, ...others] = new Set(found.map(({ address }) => address));
  await app.listen({ host: first, port });
  server.on('error', () => {}); // accept errors (EMFILE) are transient; the port stays bound
  const address = server.address();
  const bound = typeof address === 'object' && address !== null ? address.port : port;
  for (const other of others) {
    const plain = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => server.emit('connection', socket));
    plain.maxConnections = MAX_CONNECTIONS;
    extraServers.push(plain.on('error', () => {}));
    // a machine without IPv6 may still resolve localhost to ::1
    await once(plain.listen(bound, other), 'listening').catch(() => {});
  }
  return bound;
}

import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { HOST } from './messages.ts';

/**
 * Returns a free port, and keeps a connection open on it for the life of the process. A server can still listen on such
 * a port, but the system does not hand it out as a free one, so a parallel test cannot take it during a restart.
 */
export async function reservePort(): Promise<number> {
  const server = createServer((socket) => socket.on('error', () => {})).listen(0, HOST);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo; // it listens on TCP
  await Promise.all([once(server, 'connection'), once(connect(port, HOST), 'connect')]);
  server.close();
  return port;
}

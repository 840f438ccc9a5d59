import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';

const TRIES = 3;

/**
 * Starts a TCP load balancer that gives all nodes a single address: each connection goes to the next node that accepts
 * it. It runs until the process exits.
 * @returns the balancer's port
 */
export async function balancer(next: () => number): Promise<number> {
  const server = createServer({ noDelay: true }, (client) => void forward(client, next));
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return (server.address() as AddressInfo).port; // The server listens on a TCP port, so its address is not a pipe name.
}

async function forward(client: Socket, next: () => number): Promise<void> {
  client.on('error', () => {});
  const ports = Array.from({ length: TRIES }, next);
  next(); // the next client starts with a different node
  for (const port of ports) {
    const node = connect({ port, host: '127.0.0.1', noDelay: true });
    if (!(await once(node, 'connect').catch(() => false))) continue;
    // `pipeline` throws if the client has left meanwhile
    return void (client.destroyed ? node.destroy() : pipeline(client, node, client, () => {}));
  }
  client.destroy();
}

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** Enough for a client to connect and subscribe. */
const FREE_BYTES = 16_384;

export interface SlowLink {
  readonly port: number;
  /** How many connections have received more than their handshake. */
  slowed(): number;
  close(): void;
}

/** A proxy that reads the server's side of each connection at this rate. At 0, it stops after the first messages. */
export async function slowLink(target: number, bytesPerSecond: number): Promise<SlowLink> {
  const sockets = new Set<Socket>();
  const slowed = new Set<Socket>();
  const proxy = createServer((client) => {
    const server = connect(target, '127.0.0.1');
    for (const socket of [client, server]) sockets.add(socket.on('error', () => {}));
    client.pipe(server);
    server.on('data', (bytes) => {
      client.write(bytes);
      if (server.bytesRead < FREE_BYTES) return;
      slowed.add(server.pause());
      if (bytesPerSecond > 0) setTimeout(() => server.resume(), (1000 * bytes.length) / bytesPerSecond);
    });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (proxy.address() as AddressInfo).port,
    slowed: () => slowed.size,
    close() {
      proxy.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

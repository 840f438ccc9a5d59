import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** Below the ephemeral port range. Otherwise a client could take a server's port while the server is down. */
const FIRST_PORT = 10_000;
const RANGE_SIZE = 25;
const RANGES = 600;
/** `fetch` and browsers refuse to connect to it: https://fetch.spec.whatwg.org/#port-blocking */
const BLOCKED_PORT = 10_080;

const unused: number[] = [];
let nextRange = process.pid;

/**
 * Returns a port that no other test gets while this process lives, so a server can restart on it. Each process takes
 * ports from its own ranges. It reserves a range by listening on the range's first port, which the system releases
 * however the process exits.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = unused.shift();
    if (port === undefined) await reserveRange();
    // a program that is not a test may be using it
    else if (await isFree(port)) return port;
  }
}

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePort());
  return ports;
}

async function reserveRange(): Promise<void> {
  for (let tried = 0; tried < RANGES; tried++) {
    const first = FIRST_PORT + (nextRange++ % RANGES) * RANGE_SIZE;
    const reservation = await listen(first);
    if (reservation === undefined) continue;
    reservation.unref();
    for (let port = first + 1; port < first + RANGE_SIZE; port++) if (port !== BLOCKED_PORT) unused.push(port);
    return;
  }
  throw new Error(`All test ports from ${FIRST_PORT} to ${FIRST_PORT + RANGES * RANGE_SIZE - 1} are reserved.`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  if (server === undefined) return false;
  await once(server.close(), 'close');
  return true;
}

function listen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  return once(server, 'listening').then(
    () => server,
    () => undefined,
  );
}

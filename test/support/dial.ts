import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';

const pem = (name: string): string => join(import.meta.dirname, `../certificates/${name}.pem`);

/** Of a listener. */
export const TLS = { certificate: pem('server'), key: pem('server-key') };
/** Where servers of this process speak it. */
export const TLS_PORTS: Set<number> = new Set();
const ca = readFileSync(pem('authority'));

/** @param patienceMs the connection is given up when it was silent for so long; 0: never */
export function dial(port: number, patienceMs = 0): Socket {
  const to = { port, host: '127.0.0.1' };
  const socket = TLS_PORTS.has(port) ? connectTls({ ...to, ca }).setNoDelay() : connect({ ...to, noDelay: true });
  return socket.setTimeout(patienceMs, () => socket.destroy(new Error(`silent for ${patienceMs} ms`)));
}

/** For client libraries: whom to trust where this port speaks TLS. */
export function trusted(port: number): { readonly ca: Buffer } | undefined {
  return TLS_PORTS.has(port) ? { ca } : undefined;
}

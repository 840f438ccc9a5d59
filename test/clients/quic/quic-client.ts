/** QUIC connections for tests, made with the library that `tools/install/quic.sh` installs. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { promisify } from 'node:util';
import { TLS } from '../../support/dial.ts';

export const INSTALLED: string = join(import.meta.dirname, '../../../.cache/quic');
export const GO_CLIENT: string = join(INSTALLED, 'go-client');
export const QUIC_LISTENER = { port: 0, quic: true, tls: TLS };

export interface QuicClient {
  /** The first stream is the control stream. */
  openStream(): Duplex & { close(code: number): void };
  /** Resolves with the reason that the server gave. */
  readonly closed: Promise<string>;
  close(): Promise<void>;
}

export function pem(name: string): string {
  return join(import.meta.dirname, `../../support/certificates/${name}.pem`);
}

/** Lets the nodes that this process starts find the library. */
export function useQuicLibrary(): void {
  process.env.NODE_PATH = join(INSTALLED, 'node_modules');
}

/** `certificate` names a client certificate in test/support/certificates. */
export async function dialQuic(port: number, { certificate = '', alpn = 'mqtt' } = {}): Promise<QuicClient> {
  const { connectQuic } = createRequire(`${INSTALLED}/`)('@currentspace/http3');
  const session = connectQuic(`127.0.0.1:${port}`, {
    alpn: [alpn],
    servername: 'localhost',
    runtimeMode: 'portable',
    ca: readFileSync(pem('authority')),
    ...(certificate && { cert: readFileSync(pem(certificate)), key: readFileSync(pem(`${certificate}-key`)) }),
  });
  session.on('error', () => {});
  const closed = new Promise<string>((resolve) =>
    session.once('close', ({ reason }: { reason: string }) => resolve(reason)),
  );
  await session.ready();
  return { openStream: () => session.openStream(), closed, close: () => session.close() };
}

/** Runs a scenario of go/main.go. @returns its output */
export async function runGo(port: number, ...scenario: readonly (string | number)[]): Promise<string> {
  const { stdout } = await promisify(execFile)(GO_CLIENT, [port, pem('authority'), ...scenario].map(String));
  return stdout.trim();
}

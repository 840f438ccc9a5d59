/** `npm test -- quic-flowsdk` runs src/main.rs against a node. */
import { spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ServerProcess } from '../../../support/server-process.ts';
import { INSTALLED, pem, QUIC_LISTENER, useQuicLibrary } from '../quic-client.ts';

useQuicLibrary();
const data = await mkdtemp(join(tmpdir(), 'robust-flowsdk-'));
const server = new ServerProcess({ data, sets: [`brokers.mqtt.listeners=${JSON.stringify([QUIC_LISTENER])}`] });
try {
  await server.ready();
  const args = [String(server.ports.mqtt), pem('authority')];
  process.exitCode = spawnSync(join(INSTALLED, 'target/debug/flow'), args, { stdio: 'inherit' }).status ?? 1;
} finally {
  await server.stop();
  await rm(data, { recursive: true });
}

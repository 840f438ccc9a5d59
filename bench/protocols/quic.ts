/**
 * `npm run bench -- quic [--idle 1000]`: a Go client publishes to its own subscription, over TLS and over QUIC, on the
 * memory engine. The QUIC rows are then repeated beside idle QUIC connections.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { GO_CLIENT, pem, QUIC_LISTENER, runGo, useQuicLibrary } from '../../test/clients/quic/quic-client.ts';
import { TLS } from '../../test/support/dial.ts';
import { ServerProcess } from '../../test/support/server-process.ts';

const { values } = parseArgs({ options: { idle: { type: 'string', default: '1000' } } });
const WORKLOADS = [
  { name: '1 KB, QoS 0', count: 50_000, size: 1000, qos: 0 },
  { name: '100 KB, QoS 0', count: 1000, size: 100_000, qos: 0 },
  { name: '100 B, QoS 1, one at a time', count: 2000, size: 100, qos: 1 },
];

useQuicLibrary();
const data = await mkdtemp(join(tmpdir(), 'robust-bench-quic-'));
const listeners = JSON.stringify([
  { port: 0, tls: TLS },
  { ...QUIC_LISTENER, maxConnections: 100_000 },
]);
const server = new ServerProcess({ data, sets: [`brokers.mqtt.listeners=${listeners}`, 'defaults.engine=memory'] });
try {
  await server.ready();
  const [tls, quic] = [0, 1].map((index) => server.portOf(`brokers.mqtt.listeners.${index}.port`));
  await runGo(tls, 'echo-tls', 20_000, 1000, 0); // warms up the node
  await measure('TLS', tls, 'echo-tls');
  await measure('QUIC', quic, 'echo');
  const crowd = spawn(GO_CLIENT, [`${quic}`, pem('authority'), 'crowd', values.idle]);
  await once(crowd.stdout, 'data');
  await measure(`QUIC beside ${values.idle} idle connections`, quic, 'echo').finally(() => crowd.stdin.end());
} finally {
  await server.stop();
  await rm(data, { recursive: true });
}

async function measure(transport: string, port: number, scenario: string): Promise<void> {
  for (const { name, count, size, qos } of WORKLOADS) {
    const seconds = Number(/in (\d+) ms/.exec(await runGo(port, scenario, count, size, qos))?.[1]) / 1000;
    const rate = count / seconds;
    console.log(`${transport}; ${name}: ${Math.round(rate)} messages/s, ${((rate * size) / 1e6).toFixed(1)} MB/s`);
  }
}

/**
 * `npm run bench -- partitions [--partitions 10000 --topics 1000]`: how requests for thousands of partitions affect
 * other clients. During each request, another producer writes one record at a time to its own topic. For each step it
 * prints the duration, that producer's longest wait, and the node's longest event loop turn in CPU time, which other
 * processes on the machine do not affect.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { loadConfig } from '@robustmq/core/internal/config';
import { startNode } from '@robustmq/server';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../server/src/node/plugins.ts';
import { machineFacts } from '../support/machine.ts';
import { longestTurns } from '../support/turns.ts';

const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
try {
  console.log(await machineFacts(directory));
  await serve();
} finally {
  await rm(directory, { recursive: true });
}

/** The node runs in this process so that its event loop turns can be measured. The clients run in another. */
async function serve(): Promise<void> {
  const config = await loadConfig({
    data: directory,
    env: {},
    cwd: directory,
    sets: ['brokers.mqtt.enabled=false', 'brokers.kafka.port=0', 'admin.port=0'],
    engines: FIRST_PARTY_ENGINES,
    brokers: FIRST_PARTY_BROKERS,
  });
  const node = await startNode(config, { logger: silentLogger });
  const turns = longestTurns();
  try {
    const portOf = (protocol: string) => node.listeners().find((one) => one.protocol === protocol)?.port;
    const args = ['--port', `${portOf('kafka')}`, '--admin', `${portOf('admin')}`, ...process.argv.slice(2)];
    const clients = fork(join(import.meta.dirname, 'many-partitions-clients.ts'), args);
    clients.on('message', async () => clients.send(await turns.take()));
    await once(clients, 'exit');
  } finally {
    turns.stop();
    await node.stop();
  }
}

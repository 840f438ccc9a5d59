/** Queues and topics of c070b21f stay shared with MQTT, and the status lists the queue. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { addUsers, ask, fillNames, publish, sendAndPeek } from '../../../server/test/features/access/two-users/site.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const bin = requireRelease('c070b21f');
const options = { data: await mkdtemp(join(tmpdir(), 'robust-names-')), sets: ['access.anonymous=admin'], amqp: true };
let server = new ServerProcess({ ...options, bin });
try {
  await server.ready();
  await addUsers(server.ports, 'app', 'device', 'service', 'gateway');
  await fillNames(server.ports);
  await server.kill();

  server = new ServerProcess(options);
  await server.ready();
  const { ports } = server;
  for (const name of ['jobs', 'alerts']) await publish(ports, 'gateway', name, 'shared');
  assert.deepEqual(await sendAndPeek(ports, 'jobs', 'last'), ['before', 'record', 'shared', 'last']);
  assert.match(await ask(ports, 'GET', '/api/v1/topics/alerts/records'), /"shared"/);
  await until('the warning', async () => /QUEUE_SHARES_TOPIC.*jobs/.test(await ask(ports, 'GET', '/readyz')));
  console.log('queues and topics of c070b21f stay shared, with a warning');
} finally {
  await server.kill();
  await rm(options.data, { recursive: true });
}

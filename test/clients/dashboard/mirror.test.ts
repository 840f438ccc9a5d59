import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, test } from 'vitest';
import { command } from '../../../server/test/support/node-fixture.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { startPage } from './browser-page.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-dashboard-'));
const source = new ServerProcess({ data: join(folder, 'source'), sets: ['engines.fast.use=local-file'] });
await source.ready();
const sets = [`servers=["127.0.0.1:${source.ports.kafka}"]`, 'topics=orders', 'refreshIntervalMs=100'];
const copy = new ServerProcess({ data: join(folder, 'copy'), sets: sets.map((set) => `sources.old.${set}`) });
await copy.ready();
const { open, expectText } = await startPage(`http://127.0.0.1:${copy.ports.admin}/`);
const atSource = (line) => command([...line.split(' '), '--admin', `http://127.0.0.1:${source.ports.admin}`]);
afterAll(async () => {
  await Promise.all([source.kill(), copy.kill()]);
  await rm(folder, { recursive: true });
});

test('the Mirror page shows the lag, the settings not taken over, a stopped mirror and a lost source', async () => {
  await atSource('topic create orders --engine fast');
  await open('mirror');
  await expectText(/connected.*orders\s*old\s*following\s*0.*robustmq\.engine=fast/s);
  await atSource('topic delete orders');
  await atSource('topic create orders');
  await expectText(/stopped.*delete the topic here/s);
  await source.kill();
  await expectText(/old\s*unreachable/);
});

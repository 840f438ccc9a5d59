import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { FindCoordinator } from '../../../../test/clients/differential/kafka/apis.ts';
import { Client } from '../../../../test/clients/differential/kafka/client.ts';
import { ConsumerMembers } from '../../../../test/clients/differential/kafka/consumer-members.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { BIN, ServerProcess } from '../../../../test/support/server-process.ts';

it('a group of the consumer protocol is visible to operators, and survives a failover and a snapshot', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-consumer-protocol-'));
  const common = [`snapshots.dir=${join(folder, 'snapshots')}`, 'brokers.kafka.groupConsumerSessionTimeoutMs=600000'];
  const nodes = new ClusterNodes({
    folder,
    sets: ['engines.journal.use=journal', 'defaults.engine=journal', ...common],
  });
  let port = (): number => nodes.portsOf(1).kafka;
  let restored: ServerProcess | undefined;
  const client = new Client({ prefix: 'x', port: () => port(), isOriginal: false, interrupt: async () => {} });
  onTestFinished(async () => {
    client.close();
    await Promise.all([nodes.close(), restored?.kill()]);
    await rm(folder, { recursive: true });
  });
  await nodes.begin();
  await nodes.command(1, 'topic', 'create', 'x-a', '--shards', '2');
  const members = new ConsumerMembers(client);
  for (const member of ['m1', 's1'])
    await members.join({ do: 'consumerJoin', member, topics: ['a'], assignor: 'range', isRestart: false });
  const position = { member: 'm1', hasWrongEpoch: false, topic: 'a', partition: 0, offset: 0 };
  const request = (kind: 'commit' | 'fetch') => members.request({ do: 'consumerRequest', kind, ...position });
  expect(await request('commit')).toBe('NONE');

  expect(await nodes.command(2, 'group', 'ls')).toMatch(/x-c +Stable +2 +0 +consumer/);
  const described = await nodes.command(2, 'group', 'describe', 'x-c');
  expect(described).toMatch(/^Group x-c: Stable, consumer protocol, assignor range.*x-a 0\n.*x-a 1\n/s);
  await expect(nodes.admin(2, 'POST', 'groups/x-c/reset', { topic: 'x-a', to: '0' })).rejects.toThrow('GROUP_ACTIVE');
  const { nodeId } = await client.call('any', FindCoordinator, { key: 'x-c', keyType: 0, coordinatorKeys: [] });
  expect(await nodes.admin(nodeId, 'GET', '/metrics')).toMatch(/robust_group_lag_records\{[^}]*group="x-c"/);
  await nodes.command(1, 'snapshot', 'create', 'live');

  // the members send heartbeats with their old epochs, and throw if they are fenced
  const [survivor] = nodes.others(nodeId);
  port = () => nodes.portsOf(survivor).kafka;
  await nodes.node(nodeId).kill();
  expect(await request('fetch')).toBe('NONE 0');
  await nodes.kill();

  const data = join(folder, 'restored');
  await promisify(execFile)(BIN, ['snapshot', 'restore', 'live', '--dir', join(folder, 'snapshots'), '--data', data]);
  restored = new ServerProcess({ data, sets: common });
  await restored.ready();
  port = () => restored.ports.kafka;
  expect(await request('fetch')).toBe('NONE 0');
}, 180_000);

import { expect, test } from 'vitest';
import { channelOn, drainQueue, send } from '../../protocols/amqp/clients.ts';
import { urlOf } from '../../support/node-fixture.ts';
import { following, startSite } from './site.ts';

const AMQP = 'brokers.amqp.port=0';

async function copied(site, ends) {
  const endsAt = async () => (await site.http('GET', '/api/v1/mirror')).topics.map(({ shards }) => shards[0].end);
  await expect.poll(endsAt).toEqual(ends);
}

test('queues deliver their waiting messages after a failover', async () => {
  const primary = await startSite([AMQP]);
  const before = await channelOn(primary.node);
  await primary.run('pub orders-shared c');
  await before.assertQueue('orders');
  for (const text of ['a', 'b']) await send(before, '', 'orders', text);
  const standby = await startSite([AMQP, ...following(primary)]);
  await copied(standby, [2, 1]);
  await expect(standby.run('mirror promote orders')).rejects.toThrow('a queue reads it');
  await primary.node.stop();
  await standby.restart();
  expect(await standby.run('mirror status')).toContain('any MQTT sessions');
  expect(await standby.run('mirror promote --source old --force')).toMatch(/^Not copied: .*any MQTT sessions/m);

  const after = await channelOn(standby.node);
  await after.assertQueue('orders');
  await send(after, '', 'orders', 'new');
  expect(await drainQueue(after, 'orders')).toEqual(['a', 'b', 'new']);
  await after.deleteQueue('orders');
  expect((await after.assertQueue('orders')).messageCount).toBe(0);
  const received = await standby.http('POST', '/api/v1/queues/w/receive', { topic: 'orders-shared', waitMs: 5000 });
  expect(received.messages).toMatchObject([{ value: 'c' }]);
});

test('a standby refuses what the primary refused, and lists the state that the primary uses', async () => {
  const primary = await startSite([AMQP]);
  await primary.http('POST', '/subjects/s/versions', { schemaType: 'JSON', schema: '{"type": "object"}' });
  await primary.http('POST', '/api/v1/topics', { name: 'orders', settings: { valueSchema: 's' } });
  const withoutSchemas = await startSite(following(primary));
  await expect(withoutSchemas.run('mirror promote --source old')).rejects.toThrow('the subject s is not here');
  const standby = await startSite(following(primary, `schemaRegistry.url=${urlOf(primary.node)}`));
  await copied(standby, [0]);
  const notCopied = async () => (await standby.http('GET', '/api/v1/mirror')).sources[0].notCopied;
  await expect.poll(notCopied).toEqual([]);
  await (await channelOn(primary.node)).assertExchange('x', 'topic');
  await primary.addUser('ann');
  await expect.poll(() => standby.run('mirror status')).toContain('old: not copied: users; AMQP definitions');

  await standby.run('mirror promote orders');
  await expect(standby.run('pub orders junk')).rejects.toThrow(/schema/i);
  await standby.run('pub orders {}');
});

test("a topic that overrides the primary's rule overrides the same rule of a standby, and a shorter one", async () => {
  const rule = (ms) => `topics=${JSON.stringify([{ match: '*', retention: { ms } }])}`;
  const primary = await startSite([rule('40d')]);
  await primary.run('topic create orders --retention 30d');
  const longer = await startSite([rule('50d'), ...following(primary)]);
  await copied(longer, [0]);
  const standby = await startSite([rule('2h'), ...following(primary)]);
  await copied(standby, [0]);
  const hours = ({ node } = standby) => node.storage.topic('orders').settings.retention.ms / 3_600_000;
  expect(hours(longer)).toBe(1200);
  for (const ms of ['1h', '40d']) {
    await standby.restart([rule(ms), ...following(primary)]);
    expect(hours()).toBe(720);
  }
  await standby.run('mirror promote orders');
  expect(hours()).toBe(720);
});

test('a planned switch is refused for share groups and delayed messages, until the operator leaves them out', async () => {
  const primary = await startSite();
  await primary.run('pub orders one');
  await primary.http('POST', '/api/v1/queues/workers/receive', { topic: 'orders', waitMs: 0 });
  await primary.run('later add orders two --delay 1h');
  const standby = await startSite(following(primary));
  expect(await standby.run('mirror verify')).toContain('delayed messages');
  await expect(standby.run('mirror promote orders')).rejects.toThrow('share group workers');
  await standby.restart(following(primary, 'groups=["*", "!workers"]'));
  await expect(standby.run('mirror promote --source old')).rejects.toThrow('orders: the source has delayed messages');
  await standby.run('mirror promote orders');
});

test('the id of a schema that a promotion left behind is not reused, and late records bring it along', async () => {
  const primary = await startSite();
  await primary.run('pub orders one');
  const standby = await startSite(following(primary, `schemaRegistry.url=${urlOf(primary.node)}`));
  await copied(standby, [1]);
  await standby.run('mirror promote orders');
  await standby.run('schema mode --set readwrite');
  const { id } = await primary.http('POST', '/subjects/orders-value/versions', { schema: '"int"' });
  await primary.run('pub orders late');
  await standby.http('POST', '/subjects/orders-value/versions', { schema: '"string"' });
  for (const count of [1, 0]) expect(await standby.run('mirror copy-late orders')).toContain(`: ${count}.`);
  expect(await standby.http('GET', '/subjects/orders-value/versions/latest')).toMatchObject({ schema: '"string"' });
  expect(await standby.http('GET', `/schemas/ids/${id}`)).toMatchObject({ schema: '"int"' });
});

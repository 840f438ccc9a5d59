import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { command, portOf } from '../../support/node-fixture.ts';
import { append, Site } from '../snapshots/site.ts';

const DIRECTORY_ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');
const POLL_OPTIONS = { timeout: 30_000 };

const clientOf = (node) => new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING });

test('a Kafka consumer does not see a transaction that was archived in only one of its topics', async () => {
  const site = await Site.open(['storage.maintenanceIntervalMs=20', 'storage.manifestIntervalMs=20']);
  const lake = `engines.lake=${JSON.stringify({ use: DIRECTORY_ENGINE, path: join(site.cwd, 'lake') })}`;
  const archive = (line) => command(['archive', ...line.split(' '), '--engine', 'lake', '--set', lake], site);
  const old = await site.start('old', [lake]);
  await old.storage.createTopic('local');
  for (const [name, after] of Object.entries({ slow: 3_600_000, fast: 1, also: 1 }))
    await old.storage.createTopic(name, { overrides: { shards: 1, archive: { to: 'lake', after, keepLocal: 0 } } });
  await old.storage.createTopic('late', { overrides: { shards: 1 } });
  const producer = clientOf(old).producer({ transactionalId: 'tx', maxInFlightRequests: 1 });
  await producer.connect();
  for (const [value, topics] of Object.entries({
    unlinked: ['late'],
    alone: ['fast', 'local'],
    whole: ['fast', 'also', 'local'],
    partial: ['fast', 'slow'],
    later: ['fast', 'also'],
  })) {
    const transaction = await producer.transaction();
    for (const topic of topics) await transaction.send({ topic, messages: [{ value }] });
    await transaction.commit();
  }
  await producer.disconnect();
  await old.storage.alterTopic('late', { archive: { to: 'lake', after: 1, keepLocal: 0 } });
  await expect.poll(async () => (await archive('cat late')).out, POLL_OPTIONS).toContain('unlinked');
  for (const topic of ['fast', 'also']) {
    await append(old, topic, ['plain']);
    await expect.poll(async () => (await archive(`cat ${topic}`)).out, POLL_OPTIONS).toContain('later\nplain');
  }
  await old.stop();

  const { out } = await archive('restore --data new --old-cluster-is-gone');
  const consumer = clientOf(await site.start('new', [lake])).consumer({ groupId: 'g', maxWaitTimeInMs: 100 });
  const seen = { fast: [], also: [] };
  try {
    await consumer.subscribe({ topics: ['fast', 'also'], fromBeginning: true });
    await consumer.run({ eachMessage: async ({ topic, message }) => seen[topic].push(String(message.value)) });
    await expect.poll(() => [seen.fast.at(-1), seen.also.at(-1)], POLL_OPTIONS).toEqual(['plain', 'plain']);
  } finally {
    await consumer.disconnect();
  }
  expect(seen).toEqual({ fast: ['alone', 'whole', 'plain'], also: ['whole', 'plain'] });
  expect(out).toMatch(/HIDDEN FROM\nalso +0 +2\nfast +0 +4\n/);
  expect(out).toMatch(/may be incomplete.*\n.*END\nlate +0 +0 +2\n/);
});

import { Queues } from '@robustmq/broker-common/internal/queue';
import { expect, test } from 'vitest';
import { urlOf, withNode } from '../../support/node-fixture.ts';
import { POLL_OPTIONS, queueClient } from '../../support/queue-client.ts';

/** A node with the topic `jobs`, and no settings for it. */
function withJobs(run) {
  return withNode({ sets: ['access.anonymous=admin'] }, async (node) => {
    const client = queueClient(() => urlOf(node));
    await client.cli('topic create jobs');
    const queues = Queues.acquire({ storage: node.storage });
    const letterTopics = () => [...node.storage.topics()].filter(({ name }) => name.includes('dead'));
    await run({ ...client, node, queues, letterTopics }).finally(() => queues.release());
  });
}

test('an HTTP queue starts at the earliest record unless `from` says otherwise, and a share group at the latest', () =>
  withJobs(async ({ node, queues, cli, publish, workOff }) => {
    await publish('jobs', 'a');
    expect((await cli('queue set tuned --visibility 1m')).out).toContain('from earliest (Kafka consumers: latest)');
    await cli('queue set late --from latest');
    await queues.begin('shared', [node.storage.topic('jobs')]);
    const got = [];
    for (const queue of ['new', 'tuned', 'late', 'shared']) got.push(await workOff(queue, 'jobs'));
    expect(got).toEqual([['a'], ['a'], [], []]);
  }));

test('a job that fails five times is kept as a dead letter, which can be listed, shown, retried and dropped', () =>
  withJobs(async ({ cli, publish, workOff, untilDead, dead }) => {
    await workOff('work', 'jobs');
    await publish('jobs', 'bad', 'worse');
    expect(await workOff('work', 'jobs', 'release')).toHaveLength(10);
    await untilDead('jobs:dead', 2);
    expect((await cli('dead ls')).out).toMatch(/^jobs:dead +jobs$/m);
    const [first, second] = await dead('jobs:dead');
    expect(first.history).toMatchObject({ topic: 'jobs', consumer: 'work', reason: 'released', deliveries: 5 });
    expect((await cli(`dead show jobs:dead ${first.id}`)).out).toMatch(/value +bad\n/);
    expect((await cli(`dead retry jobs:dead ${first.id}`)).out).toBe('Retried 1.\n');
    expect((await cli(`dead drop jobs:dead ${second.id}`)).out).toBe('Dropped 1.\n');
    expect([await workOff('work', 'jobs'), await dead('jobs:dead')]).toEqual([['bad'], []]);
  }));

test('a share group without a dead-letter topic skips a rejected record, as in Kafka', () =>
  withJobs(async ({ node, queues, publish, letterTopics }) => {
    const shard = node.storage.shard(node.storage.topic('jobs'), 0);
    await queues.begin('shared', [shard.topic]);
    await publish('jobs', 'bad');
    await queues.receive('shared', [shard], { consumer: 'c', max: 1, maxBytes: 1000, maxWaitMs: 0 });
    await queues.settle('shared', shard, 'c', [{ offset: 0, outcome: 'reject' }]);
    await expect.poll(async () => (await queues.describe('shared')).positions[0].floor, POLL_OPTIONS).toBe(1);
    expect(letterTopics()).toEqual([]);
  }));

test('those dead letters have the access rules of their topic, and a consumer needs no further right', () =>
  withJobs(async ({ node, api, cli, publish, untilDead, letterTopics }) => {
    const as = async (name, role, ...rules) => {
      await api('PUT', `users/${name}`, { role, password: `password-of-${name}` });
      for (const rule of rules) expect((await cli(`acl add ${rule}`)).error).toBe('');
      return queueClient(() => urlOf(node), name);
    };
    const worker = await as('worker', 'none', 'allow worker read topic jobs', 'allow worker read group work');
    const outsider = await as('outsider', 'write', 'deny outsider read topic jobs');
    const producer = await as('producer', 'write', 'deny producer read group work');
    await publish('jobs', 'secret');
    await worker.workOff('work', 'jobs', 'reject');
    await untilDead('jobs:dead', 1);
    expect((await worker.cli('dead show jobs:dead 0:0')).out).toContain('secret');
    for (const action of ['retry', 'drop'])
      for (const user of [worker, outsider, producer])
        expect((await user.cli(`dead ${action} jobs:dead 0:0`)).error).toMatch(/^NOT_AUTHORIZED/);
    const [{ name }] = letterTopics();
    for (const path of ['dead-letters/jobs:dead', `dead-letters/${name}`, `topics/${name}/records`])
      expect(await outsider.api('GET', path)).toMatchObject({ code: 'NOT_AUTHORIZED' });
    await untilDead('jobs:dead', 1);
  }));

test('those dead letters are deleted with their topic, and a new topic of its name has none', () =>
  withJobs(async ({ node, queues, api, cli, publish, workOff, untilDead, dead, letterTopics }) => {
    const fail = async () => {
      await publish('jobs', 'bad');
      await workOff('work', 'jobs', 'reject');
      await untilDead('jobs:dead', 1);
    };
    await fail();
    await api('DELETE', 'topics/jobs');
    expect(letterTopics()).toEqual([]);
    await cli('topic create jobs');
    await fail();
    // as another protocol deletes it
    await node.storage.deleteTopic('jobs');
    await cli('topic create jobs');
    expect(await dead('jobs:dead')).toEqual([]);
    await queues.cleanUp();
    expect(letterTopics()).toEqual([]);
  }));

test('their space is freed once they are dropped, or retried and finished', () =>
  withJobs(async ({ node, queues, cli, publish, workOff, untilDead, dead, letterTopics }) => {
    await publish('jobs', 'a', 'b', 'c');
    await workOff('work', 'jobs', 'reject');
    await untilDead('jobs:dead', 3);
    const ids = (await dead('jobs:dead')).map(({ id }) => id);
    const firstKept = async () => {
      await queues.cleanUp();
      return `0:${(await node.storage.shard(letterTopics()[0], 0).offsets()).logStart}`;
    };
    await cli(`dead drop jobs:dead ${ids[0]}`);
    await cli(`dead retry jobs:dead ${ids[1]}`);
    expect(await firstKept()).toBe(ids[1]);
    expect(await workOff('work', 'jobs')).toEqual(['b']);
    expect(await firstKept()).toBe(ids[2]);
  }));

/** A dead letter is unfinished until it is dropped, or retried and acknowledged. Nothing deletes it unnoticed. */

import { Queues } from '@robustmq/broker-common/internal/queue';
import { describe, expect, test } from 'vitest';
import { channelOn, drainQueue, send } from '../../protocols/amqp/clients.ts';
import { inFolder, urlOf, withNode } from '../../support/node-fixture.ts';
import { POLL_OPTIONS, queueClient } from '../../support/queue-client.ts';
import { afterTrimming } from '../topics/start-order/clients.ts';

const SETS = ['access.anonymous=admin', 'brokers.amqp.port=0', 'brokers.amqp.keepAcknowledgedMs=0'];
const PLACES = [
  ['jobs:dead', ''],
  ['failed', ' --dead-letter-topic failed'],
];

const withSite = (check) =>
  inFolder((dir) =>
    withNode({ sets: [...SETS, `snapshots.dir=${dir}`] }, async (node) => {
      const client = queueClient(() => urlOf(node));
      const shard = (name) => node.storage.shard(node.storage.topic(name), 0);
      await check({
        ...client,
        node,
        dir,
        shard,
        async run(...lines) {
          for (const line of lines) expect(await client.cli(line), line).toMatchObject({ code: 0 });
        },
        /** The queue `work` rejects these messages of `jobs`. */
        async fail(letters, ...values) {
          await client.publish('jobs', ...values);
          await client.workOff('work', 'jobs', 'reject');
          await client.untilDead(letters, values.length);
        },
        emptyJobs: async () => shard('jobs').trim((await shard('jobs').offsets()).committed),
      });
    }),
  );

describe('topic delete', () => {
  test('counts the letters in TOPIC:dead that are pending or being retried, and a copy gets those of its snapshot', () =>
    withSite(async ({ cli, run, fail, emptyJobs, dead }) => {
      await run('topic create jobs');
      await fail('jobs:dead', 'dropped', 'retried', 'pending', 'pending too');
      const [dropped, retried] = await dead('jobs:dead');
      await run(`dead drop jobs:dead ${dropped.id}`, `dead retry jobs:dead ${retried.id}`, 'snapshot create first');
      expect(JSON.parse((await cli('topic delete jobs --dry-run --json')).out).effects).toMatchObject({
        records: 7,
        backup: 'partly',
      });
      await emptyJobs();
      const { out } = await cli('topic delete jobs');
      expect(out).toMatch(/2 dead letters in jobs:dead, and 1 retried message.*`topic restore` brings back only/s);
      expect(out).not.toContain('No stored record');
      await run('topic restore jobs');
      expect(await dead('jobs:dead')).toMatchObject([{ history: { offset: 2 } }, { history: { offset: 3 } }]);
    }));

  test('takes --yes, like the other commands that delete records', () =>
    withSite(async ({ run, fail, dir }) => {
      await run('topic create jobs', 'snapshot create first');
      await fail('jobs:dead', 'a');
      await run('dead drop jobs:dead --all --yes', 'queue delete work --yes', 'topic delete jobs --yes');
      await run(`snapshot delete first --dir ${dir} --yes`, `snapshot prune --dir ${dir} --yes`);
    }));
});

describe.each([
  ['topic delete failed', 'topics/failed'],
  ['queue delete work', 'queues/work'],
])('%s', (line, path) => {
  const withRetry = (check) =>
    withSite(async (site) => {
      await site.run('topic create jobs --dead-letter-topic failed');
      await site.fail('failed', 'a');
      await site.run('dead retry failed --all');
      await check(site);
    });

  test('is refused until a retried message is finished', () =>
    withRetry(async ({ api, cli, run, workOff }) => {
      expect((await cli(line)).error).toMatch(/^CONFIRMATION_REQUIRED.*1 retried message.*work.*--yes/s);
      expect(await api('DELETE', path)).toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
      expect(await workOff('work', 'jobs')).toEqual(['a']);
      await run(line);
    }));

  test('gives the message up with --yes', () =>
    withRetry(async ({ api, run }) => {
      await run(`${line} --yes`);
      expect((await api('GET', path)).code).toMatch(/_UNKNOWN$/);
    }));
});

test('a purge keeps a retried message, and says so', () =>
  withSite(async ({ api, run, fail, publish, emptyJobs, workOff }) => {
    await run('topic create jobs');
    await fail('jobs:dead', 'retried');
    await emptyJobs();
    await run('dead retry jobs:dead --all');
    await publish('jobs', 'ready');
    const { purged, effects } = await api('POST', 'backlogs/purge', { kind: 'share', name: 'work' });
    expect([purged, await workOff('work', 'jobs')]).toEqual([1, ['retried']]);
    expect(effects.lines.join(' ')).toContain('It keeps 1 retried dead letter');
  }));

describe('queue reset', () => {
  test.each(['earliest', 'latest'])('to %s keeps a retried message whose original is gone', (to) =>
    withSite(async ({ run, fail, emptyJobs, receive, workOff }) => {
      await run('topic create jobs');
      await fail('jobs:dead', 'held', 'ready');
      await emptyJobs();
      await run('dead retry jobs:dead --all');
      await receive('work', 'jobs', { max: 1 });
      await run(`queue reset work --topic jobs --to ${to}`);
      expect((await workOff('work', 'jobs')).sort()).toEqual(['held', 'ready']);
    }),
  );

  test('delivers a retried message once if the queue reads its original again', () =>
    withSite(async ({ run, publish, fail, receive, settle, workOff }) => {
      await run('topic create jobs');
      await publish('jobs', 'fine');
      await workOff('work', 'jobs');
      await fail('jobs:dead', 'bad');
      await run('dead retry jobs:dead --all', 'queue reset work --topic jobs --to earliest');
      const first = await receive('work', 'jobs', { max: 1 });
      await settle('work', first);
      expect([first[0].value, ...(await workOff('work', 'jobs'))]).toEqual(['fine', 'bad']);
    }));

  test('keeps a message whose dead letter cannot be written yet', () =>
    withSite(async ({ node, api, run, publish, workOff, untilDead }) => {
      for (const name of ['ann', 'bob'])
        await api('PUT', `users/${name}`, { role: 'admin', password: `password-of-${name}` });
      await queueClient(() => urlOf(node), 'ann').cli('topic create jobs --dead-letter-topic failed');
      await run('user alter ann --role none');
      await publish('jobs', 'bad');
      await workOff('work', 'jobs', 'reject');
      await run('queue reset work --topic jobs --to latest');
      expect((await api('GET', 'queues/work')).positions[0].dying).toBe(1);
      await run('user alter ann --role admin');
      await untilDead('failed', 1);
    }));
});

describe('topic delete --erase', () => {
  test('names a dead-letter topic that has its records, also dropped ones, and no other', () =>
    withSite(async ({ cli, run, fail }) => {
      await run('topic create jobs --dead-letter-topic failed', 'topic create fine --dead-letter-topic failed');
      await fail('failed', 'secret');
      await run('dead drop failed --all', 'topic delete fine --erase');
      for (let attempt = 0; attempt < 2; attempt++)
        expect((await cli('topic delete jobs --erase')).error).toMatch(/^ERASURE_INCOMPLETE.*dead-letter topic failed/);
      await run('topic delete failed --erase');
      expect((await cli('topic delete jobs --erase')).error).not.toContain('ERASURE_INCOMPLETE');
    }));

  test.each(PLACES)('names a snapshot that has a record only as a letter in %s', (letters, flag) =>
    withSite(async ({ node, cli, run, fail, dir }) => {
      await run(`topic create jobs${flag}`, 'topic create fine');
      await fail(letters, 'secret');
      // as another protocol deletes it
      await node.storage.deleteTopic('jobs');
      await run('snapshot create first', ...(flag ? ['topic delete failed'] : []), 'topic delete fine --erase');
      expect((await cli('topic delete jobs --erase')).error).toMatch(/are still in the snapshot first\b/);
      expect([...node.storage.topics()].filter(({ name }) => name.includes('dead-letters'))).toEqual([]);
      await run(`snapshot delete first --dir ${dir}`);
      expect((await cli('topic delete jobs --erase')).error).not.toContain('ERASURE_INCOMPLETE');
    }),
  );
});

describe('an AMQP work queue', () => {
  test.each(PLACES)("leaves its topic until an HTTP queue's letter in %s is finished", (letters, flag) =>
    withSite(async ({ node, run, fail, workOff, dead }) => {
      const channel = await channelOn(node);
      await channel.assertQueue('jobs');
      if (flag) await run(`topic alter jobs${flag}`);
      await fail(letters, 'bad');
      await drainQueue(channel, 'jobs');
      await channel.deleteQueue('jobs');
      await afterTrimming({ node });
      expect(await dead(letters)).toHaveLength(1);
      await run(`dead retry ${letters} --all`);
      await channel.assertQueue('jobs');
      await channel.deleteQueue('jobs');
      await Queues.of(node.storage).cleanUp();
      expect(await workOff('work', 'jobs')).toEqual(['bad']);
      await expect.poll(() => node.storage.topic('jobs'), POLL_OPTIONS).toBeUndefined();
    }),
  );

  test('gets its letter back without a question, unless its topic has another reader', () =>
    withSite(async ({ node, cli, run, untilDead, workOff }) => {
      const channel = await channelOn(node);
      const reject = async () => {
        await send(channel, '', 'jobs', 'bad');
        channel.reject(await channel.get('jobs'), false);
        await untilDead('failed', 1);
      };
      await channel.assertQueue('jobs');
      await run('topic alter jobs --dead-letter-topic failed');
      await reject();
      await run('dead retry failed --all');
      await expect.poll(async () => (await channel.checkQueue('jobs')).messageCount, POLL_OPTIONS).toBe(1);
      expect(`${(await channel.get('jobs', { noAck: true })).content}`).toBe('bad');
      await reject();
      await workOff('audit', 'jobs');
      expect((await cli('dead retry failed --all')).error).toMatch(/^RETRY_REACHES_ALL/);
      await run('queue delete audit', 'topic alter jobs --retention 30d --yes');
      expect((await cli('dead retry failed --all')).error).toMatch(/^RETRY_REACHES_ALL/);
    }));
});

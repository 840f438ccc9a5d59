import { Queues } from '@robustmq/broker-common/internal/queue';
import { StateHost } from '@robustmq/broker-common/internal/state';
import { RobustError } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ServerProcess } from '../../../../test/support/server-process.ts';
import { inFolder, urlOf, withNode } from '../../support/node-fixture.ts';
import { POLL_OPTIONS, queueClient } from '../../support/queue-client.ts';

/** A node with the topic `orders`, whose dead letters go to `failed`. */
function withOrders(run) {
  return withNode({ sets: ['access.anonymous=admin'] }, async (node) => {
    const client = queueClient(() => urlOf(node));
    await client.cli('topic create orders --dead-letter-topic failed');
    for (const queue of ['billing', 'mail']) await client.cli(`queue set ${queue} --from earliest`);
    const shard = (name) => node.storage.shard(node.storage.topic(name), 0);
    await run({ ...client, node, shard });
  });
}

test('a retry reaches only the queue that failed, and appends nothing for other readers', () =>
  withOrders(async ({ cli, publish, workOff, receive, untilDead, shard }) => {
    await publish('orders', 'a', 'b');
    expect(await workOff('billing', 'orders')).toEqual(['a', 'b']);
    await workOff('mail', 'orders', 'reject');
    await untilDead('failed', 2);
    await publish('orders', 'c');
    expect((await cli('dead retry failed --all')).out).toBe('Retried 2.\n');
    expect((await shard('orders').offsets()).committed).toBe(3);
    expect(await workOff('billing', 'orders')).toEqual(['c']);
    expect((await cli('queue describe mail')).out).toMatch(/orders +0 +2 +3 /);
    expect(await receive('mail', 'orders')).toMatchObject([
      { offset: 0, value: 'a', deliveries: 1, headers: [{ key: 'robust.dead.retries', value: '1' }] },
      { offset: 1, value: 'b' },
    ]);
    expect(await workOff('mail', 'orders')).toEqual(['c']);
  }));

test('a retry works after the original has left its topic, also when it fails again', () =>
  withOrders(async ({ cli, publish, workOff, untilDead, dead, shard }) => {
    await publish('orders', 'a');
    await workOff('mail', 'orders', 'reject');
    await untilDead('failed', 1);
    await shard('orders').trim(1);
    await cli('dead retry failed --all');
    expect(await workOff('mail', 'orders', 'release')).toEqual(['a', 'a', 'a', 'a', 'a']);
    await untilDead('failed', 1);
    expect(await dead('failed')).toMatchObject([{ history: { offset: 0, retries: 1, deliveries: 5 } }]);
    await cli('dead retry failed --all');
    expect(await workOff('mail', 'orders')).toEqual(['a']);
    expect(await workOff('billing', 'orders')).toEqual([]);
  }));

test('a retried message waits while a consumer holds another with its key', () =>
  withOrders(async ({ api, cli, receive, settle, workOff, untilDead }) => {
    await cli('queue set mail --order key');
    await api('POST', 'topics/orders/records', { records: ['a', 'b', 'c'].map((value) => ({ key: 'k', value })) });
    await settle('mail', await receive('mail', 'orders'), 'reject');
    await untilDead('failed', 1);
    const held = await receive('mail', 'orders', { waitMs: 20_000 });
    await cli('dead retry failed --all');
    expect(await receive('mail', 'orders')).toEqual([]);
    await settle('mail', held);
    expect(await workOff('mail', 'orders')).toEqual(['a', 'c']);
  }));

test('a retry that is interrupted before its letter is marked, and then repeated, is delivered once', () =>
  withOrders(async ({ cli, publish, workOff, untilDead, dead }) => {
    await publish('orders', 'a');
    await workOff('mail', 'orders', 'reject');
    await untilDead('failed', 1);
    const { requestOwner } = StateHost.prototype;
    const cut = vi.spyOn(StateHost.prototype, 'requestOwner').mockImplementation(function (id, request, ...rest) {
      if (request.type === 'handle') return Promise.reject(new RobustError('NOT_COORDINATOR', 'the node was killed'));
      return requestOwner.call(this, id, request, ...rest);
    });
    onTestFinished(() => cut.mockRestore());
    expect((await cli('dead retry failed 0:0')).error).toContain('NOT_COORDINATOR');
    cut.mockRestore();
    expect(await workOff('mail', 'orders')).toEqual(['a']);
    await cli('dead retry failed 0:0');
    expect([await dead('failed'), await workOff('mail', 'orders')]).toEqual([[], []]);
  }));

test('a retry for a consumer group or a deleted queue is refused until the operator confirms that all readers get it', () =>
  withOrders(async ({ node, cli, publish, workOff, untilDead, dead, shard }) => {
    await publish('orders', 'a');
    await workOff('billing', 'orders');
    await workOff('mail', 'orders', 'reject');
    await untilDead('failed', 1);
    const queues = Queues.acquire({ storage: node.storage });
    await queues.giveBack('group', 'audit', shard('orders'), 0, 'rejected');
    await queues.release();
    await untilDead('failed', 2);
    await cli('queue delete mail');
    const [ofQueue, ofGroup] = await dead('failed');
    expect((await cli(`dead retry failed ${ofQueue.id}`)).error).toMatch(/^RETRY_REACHES_ALL.*queue mail.*--yes/s);
    expect((await cli(`dead retry failed ${ofGroup.id}`)).error).toMatch(/^RETRY_REACHES_ALL.*group audit/);
    expect(await workOff('billing', 'orders')).toEqual([]);
    expect((await cli('dead retry failed --all --yes')).out).toBe('Retried 2.\n');
    await expect.poll(async () => (await shard('orders').offsets()).lastStable, POLL_OPTIONS).toBeGreaterThan(2);
    const again = [];
    await expect.poll(async () => again.push(...(await workOff('billing', 'orders'))), POLL_OPTIONS).toBe(2);
  }));

test('more dead letters than a window holds are retried with one command, and each is delivered once', () =>
  withOrders(async ({ api, cli, publish, workOff }) => {
    const values = Array.from({ length: 2500 }, (_, at) => `${at}`);
    for (let at = 0; at < values.length; at += 500) {
      await publish('orders', ...values.slice(at, at + 500));
      await workOff('mail', 'orders', 'reject');
      await expect.poll(async () => (await api('GET', 'queues/mail')).positions[0].dying, POLL_OPTIONS).toBe(0);
    }
    let retried = 0;
    const retry = async () => (retried += JSON.parse((await cli('dead retry failed --all --json')).out).done);
    await expect.poll(retry, POLL_OPTIONS).toBe(2500);
    expect((await workOff('mail', 'orders')).sort()).toEqual(values.sort());
  }));

test('a retry outlasts kill -9, and stays finished after the next', () =>
  inFolder(async (data) => {
    let server = new ServerProcess({ data });
    const { cli, publish, workOff, untilDead, dead } = queueClient(() => `http://127.0.0.1:${server.ports.admin}`);
    const crash = async () => {
      await server.kill();
      server = new ServerProcess({ data });
      await server.ready();
      await expect.poll(() => cli('queue describe mail'), POLL_OPTIONS).toMatchObject({ code: 0 });
      await expect.poll(() => dead('failed'), POLL_OPTIONS).toEqual([]);
    };
    try {
      await server.ready();
      await cli('topic create orders --dead-letter-topic failed');
      for (const queue of ['billing', 'mail']) await cli(`queue set ${queue} --from earliest`);
      await publish('orders', 'a');
      await workOff('billing', 'orders');
      await workOff('mail', 'orders', 'reject');
      await untilDead('failed', 1);
      await cli('dead retry failed --all');
      await crash();
      expect([await workOff('mail', 'orders'), await workOff('billing', 'orders')]).toEqual([['a'], []]);
      await crash();
      expect(await workOff('mail', 'orders')).toEqual([]);
    } finally {
      await server.kill();
    }
  }));

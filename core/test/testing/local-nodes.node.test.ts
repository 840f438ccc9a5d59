import { StorageError, systemClock } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { expect, it } from 'vitest';

it('in-process nodes answer each other and report typed errors', async () => {
  const nodes = new LocalNodes(systemClock);
  const [one, two] = [nodes.of(1), nodes.of(2)];
  two.serve('echo', async (request, from) => Buffer.from(`${from} ${Buffer.from(request)}`));
  two.serve('refuses', async () => {
    throw new StorageError('NOT_OWNER', 'node 3 has it');
  });
  two.serve('sleeps', () => new Promise(() => {}));
  expect(`${Buffer.from(await one.call(2, 'echo', Buffer.from('hi')))}`).toBe('1 hi');
  await expect(one.call(2, 'refuses', Buffer.alloc(0))).rejects.toMatchObject({ code: 'NOT_OWNER' });
  await expect(one.call(2, 'other', Buffer.alloc(0))).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  await expect(one.call(2, 'sleeps', Buffer.alloc(0), { timeoutMs: 1 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  nodes.stop(2);
  await expect(one.call(2, 'echo', Buffer.alloc(0))).rejects.toMatchObject({ code: 'NODE_DOWN', outcome: 'none' });
});

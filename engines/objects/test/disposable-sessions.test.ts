import { RetryingMeta } from '@robustmq/core/internal/meta';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, it } from 'vitest';
import { beginSession, endSession } from '../src/meta/writer-session.ts';

it.each([
  [true, ['dead/7-1']],
  [false, ['dead/7-1', 'life/7', 'room/7']],
])('ending a session fences it, and keeps its node rows unless it is disposable (%s)', async (isDisposable, keys) => {
  const [rows, clock] = [new MemoryMeta(), new VirtualClock()];
  const options = { meta: new RetryingMeta(rows, clock), node: 7, random: new SeededRandom(1), clock };
  const session = await beginSession({ ...options, isDisposable });
  // two nodes may find at once that the node is gone
  await Promise.all([endSession(options), endSession(options)]);
  expect((await rows.list({ prefix: '' })).entries.map(({ key }) => key)).toEqual(keys);
  await expect(session.number()).rejects.toMatchObject({ code: 'FENCED' });
});

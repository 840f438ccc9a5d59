import { expect, test } from 'vitest';
import { JobQueue } from '../../src/schemas/job-queue.ts';

test('clients are served round-robin, and one that arrives during a job goes before the current client', () => {
  const queue = new JobQueue();
  for (const job of ['a1', 'a2', 'a3']) queue.add('a', job);
  expect(queue.take()).toBe('a1');
  for (const job of ['b1', 'b2', 'c1', 'd1']) queue.add(job[0], job);
  expect(queue.remove('d')).toEqual(['d1']);
  expect(Array.from({ length: 6 }, () => queue.take())).toEqual(['b1', 'c1', 'a2', 'b2', 'a3', undefined]);
});

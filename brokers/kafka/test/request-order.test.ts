import { TimeBudget } from '@robustmq/broker-common/internal/net';
import { expect, it } from 'vitest';
import { RequestOrder } from '../src/request-order.ts';

it('slow steps that become ready at once run in order, and let other connections work in between', async () => {
  let now = 0;
  const order = new RequestOrder(new TimeBudget({ monotonic: () => now }), () => {});
  const ran: (number | 'other')[] = [];
  setImmediate(() => ran.push('other'));
  const steps = [0, 1, 2, 3, 4].map((at) => {
    const { promise, resolve } = Promise.withResolvers();
    const run = () => {
      now += 5;
      resolve(ran.push(at));
    };
    order.inOrder(at === 0 ? Promise.resolve() : undefined, { run });
    return promise;
  });
  await Promise.all(steps);
  expect(ran).toEqual([0, 1, 'other', 2, 3, 4]);
});

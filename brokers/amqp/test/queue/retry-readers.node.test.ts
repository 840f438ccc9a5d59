import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, onTestFinished, test, vi } from 'vitest';
import { hasOtherReader } from '../../../common/src/queue/other-readers.ts';
import { VirtualNode } from '../../../common/test/virtual-node.ts';
import { BUILT_IN, closeTestNodes, openStoreOn } from './test-node.ts';

test("a retry of a work queue's dead letter waits 10 s for the topic's readers", async () => {
  const node = await VirtualNode.open(undefined, BUILT_IN);
  const { clock, storage } = node;
  onTestFinished(() => clock.run(closeTestNodes()));
  await clock.run(openStoreOn(node.contextOf('amqp')).declare('q'));
  const claims = vi.fn(() => new Promise(() => {}));
  servicesOf(storage).readers.register('silent', { claims });
  const failed = vi.fn();
  hasOtherReader({ storage, clock }, { kind: 'amqp' }, node.shard('q'), {}).catch(failed);
  await clock.advance(10_001);
  expect(failed).toHaveBeenCalledWith(expect.objectContaining({ code: 'TIMEOUT' }));
  expect(claims).toHaveBeenCalledWith([expect.objectContaining({ isUrgent: true })]);
});

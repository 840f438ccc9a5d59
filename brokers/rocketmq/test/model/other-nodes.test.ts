import { StorageError } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { OtherNodes } from '../../src/model/other-nodes.ts';

test('the log names the nodes that are left out, but not one without a RocketMQ broker', async () => {
  const warn = vi.fn();
  const others = new OtherNodes({
    node: { id: 1 },
    logger: { warn },
    storage: { placement: { nodes: () => [1, 2, 3].map((id) => ({ id })) } },
    nodes: {
      serve: () => () => {},
      call: (node) => Promise.reject(new StorageError(node === 2 ? 'TIMEOUT' : 'NOT_SUPPORTED', 'no answer')),
    },
  });
  expect(await others.serve('traffic', () => 7).gatherAvailable({})).toEqual([7]);
  expect(warn.mock.calls).toEqual([[{ request: 'traffic', nodes: [2] }, expect.stringContaining('did not respond')]]);
});

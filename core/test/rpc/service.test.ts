import { type Nodes, StorageError } from '@robustmq/core';
import { JSON_CODEC, Service, TEXT_CODEC } from '@robustmq/core/internal/cluster';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';

const CODECS = { request: JSON_CODEC, response: TEXT_CODEC };
const DOWN_NODE = 3;

/** Node 1's view of a cluster in which every node has the same handlers, and one node is down. */
function cluster() {
  const handlers = new Map<string, Parameters<Nodes['serve']>[1]>();
  const calls: { service: string; request: string; signal: AbortSignal | undefined }[] = [];
  const nodes: Nodes = {
    async call(node, service, request, options) {
      calls.push({ service, request: Buffer.from(request).toString(), signal: options?.signal });
      const handler = handlers.get(service);
      if (node === DOWN_NODE) throw new StorageError('NODE_DOWN', 'down');
      if (handler === undefined) throw new StorageError('NOT_SUPPORTED', 'no such service');
      return handler(request, 1);
    },
    serve(service, handler) {
      handlers.set(service, handler);
      return () => handlers.delete(service);
    },
  };
  return { calls, service: new Service<{ name: string }, string>(nodes, 'greet', CODECS) };
}

test('a call sends only the bytes of its codec, and reaches the handler until it is unregistered', async () => {
  const { calls, service } = cluster();
  const unregister = service.serve(({ name }, from) => `${name} from ${from}`);
  expect(await service.call(2, { name: 'a' })).toBe('a from 1');
  expect(calls).toEqual([{ service: 'greet', request: '{"name":"a"}' }]);
  unregister();
  await expect(service.call(2, { name: 'a' })).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
});

test('callAll separates the responses from the nodes that failed', async () => {
  const { service } = cluster();
  service.serve(({ name }) => name);
  expect(await service.callAll([2, DOWN_NODE], { name: 'a' })).toEqual({
    responses: [{ node: 2, response: 'a' }],
    failed: [{ node: DOWN_NODE, error: expect.objectContaining({ code: 'NODE_DOWN' }) }],
  });
});

test('gather asks this node without a call, and lists a node that is down as failed', async () => {
  const { calls, service } = cluster();
  service.serve(({ name }) => name);
  const { responses, failed } = await service.gather(1, [2, DOWN_NODE, 1], { name: 'a' });
  expect(responses).toEqual([
    { node: 2, response: 'a' },
    { node: 1, response: 'a' },
  ]);
  expect(failed).toMatchObject([{ node: DOWN_NODE, error: { code: 'NODE_DOWN' } }]);
  expect(calls).toHaveLength(2);
});

test("gather answers on a standalone node, and throws the error of this node's handler", async () => {
  const service = new Service(undefined, 'greet', CODECS);
  service.serve(({ name }) => name.trim());
  expect(await service.gather(1, [1], { name: ' a ' })).toEqual({
    responses: [{ node: 1, response: 'a' }],
    failed: [],
  });
  await expect(service.gather(1, [1], {})).rejects.toThrow(TypeError);
});

test('callOwner waits for the owner, and aborts the call when the owner changes', async () => {
  const { calls, service } = cluster();
  const clock = new VirtualClock();
  service.serve(() => new Promise(() => {}));
  let owner = 2;
  const response = service.callOwner(clock, () => owner, { name: 'a' });
  await clock.advance(2000);
  expect(calls[0]?.signal?.aborted).toBe(false);
  owner = 1;
  await clock.advance(500);
  expect(await response).toBeUndefined();
  expect(calls[0]?.signal?.aborted).toBe(true);
  expect(clock.pending).toBe(0);
});

test('a call fails with NODE_DOWN on a standalone node', async () => {
  await expect(new Service(undefined, 'greet', CODECS).call(2, {})).rejects.toMatchObject({ code: 'NODE_DOWN' });
});

import { afterEach, expect, it } from 'vitest';
import { batch, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const nodes = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

async function open(options) {
  const node = await openNode(options);
  nodes.push(node);
  return node;
}

const withFailedHealth = (instance) =>
  new Proxy(instance, {
    get: (target, name) =>
      name === 'health' ? { status: 'failed', detail: 'it is away' } : Reflect.get(target, name, target),
  });

it('a failed engine is a problem if topics write to it, and a warning if it only holds an archive', async () => {
  const first = await open();
  const [meta, memory] = [first.meta, first.engines.get('memory')];
  const cold = withFailedHealth(await openMemoryInstance('cold', meta));
  const { storage } = await open({ meta, engines: new Map([...first.engines, ['cold', cold]]) });
  expect(storage.status()).toMatchObject({ ready: true, problems: [], warnings: [{ where: 'cold' }] });
  await storage.createTopic('t', { overrides: { engine: 'cold' } });
  expect(storage.status()).toMatchObject({ ready: false, problems: [{ where: 'cold' }], warnings: [] });
  expect(memory.health.status).toBe('ok');
});

it('an engine missing from the configuration is reported if topics write to it or have old segments on it', async () => {
  const first = await open();
  const { meta } = first;
  const engines = new Map([...first.engines, ['second', await openMemoryInstance('second', meta)]]);
  const { storage } = await open({ meta, engines });
  const topic = await storage.createTopic('moved', { overrides: { engine: 'second' } });
  await storage.shard(topic, 0).append([batch(['a'])]);
  await storage.alterTopic('moved', { engine: 'memory' });
  await storage.createTopic('there', { overrides: { engine: 'second' } });
  await storage.close();

  const { storage: without } = await open({ meta, engines: first.engines });
  const problem = () => without.status().problems.find(({ code }) => code === 'ENGINE_UNKNOWN');
  expect(problem()).toMatchObject({ where: 'second' });
  await expect.poll(() => problem().detail).toMatch(/no engines\.second, which topics need: .*moved/);
  expect(problem().detail).toMatch(/there/);
});

it('the segments of an added instance that did not open cannot be given up as lost', async () => {
  const first = await open();
  const { meta } = first;
  const engines = new Map([...first.engines, ['added', await openMemoryInstance('added', meta)]]);
  const { storage } = await open({ meta, engines });
  const topic = await storage.createTopic('t', { overrides: { engine: 'added' } });
  await storage.shard(topic, 0).append([batch(['a'])]);
  await storage.close();

  const unopened = await open({ meta, engines: first.engines, isAddedInstance: (name) => name === 'added' });
  await expect(unopened.storage.acceptLosses('t')).rejects.toThrow(/needs the added instance added/);
  await unopened.close();
  expect(await readAll(await shardOf((await open({ meta, engines })).storage, 't'))).toEqual(['0:a']);
});

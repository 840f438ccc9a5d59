/**
 * Metadata, Fetch, ListOffsets and OffsetForLeaderEpoch agree on the leader epoch in every state of a shard, with no
 * write after the change of state.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Consumer } from '@platformatic/kafka';
import { type Meta, type Storage, systemClock, systemRandom } from '@robustmq/core';
import { restoreArchive } from '@robustmq/core/internal/archive';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { folderOf, restoreSnapshot, takeSnapshot } from '@robustmq/core/internal/snapshot';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, type TestContext, test, vi } from 'vitest';
import { OWNERS, ownerCodec, shardName } from '../../../../core/src/membership/rows.ts';
import { SHELF_ENGINES, ShelfWorld } from '../../../../core/test/archive/shelf-world.ts';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { durableMemoryEngine } from '../../../../core/test/storage/durable-memory-engine.ts';
import { batch, DEFAULTS, openInstanceOf, openNode, shardOf } from '../../../../core/test/storage/harness.ts';
import { directoryStore } from '../../../../server/src/features/snapshots/directory-store.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient, type Message } from '../support/core-client.ts';
import { fetchOne } from '../support/requests.ts';
import { runBrokerOver } from '../support/run-broker.ts';

const WAIT = { timeout: 20_000, interval: 5 };
const WORLD = { clock: systemClock, random: systemRandom, signal: new AbortController().signal };

describe.concurrent('a single node reports and accepts one leader epoch', () => {
  test('for a partition that was never written, and across its first write', async (context) => {
    const storage = await new SingleNode(context).start();
    await storage.createTopic('t');
    const client = new Client(storage);
    const epoch = await expectAgreement([client], 0);
    await write(storage);
    expect(await client.fetch(0, epoch)).toMatchObject({ errorCode: ERRORS.NONE, highWatermark: 2 });
    await expectAgreement([client], 2);
  });

  test.for(['a clean restart', 'a crash'])('after %s, and after another one', async (how, context) => {
    const node = new SingleNode(context);
    let storage = await node.start();
    let epoch = await write(storage);
    for (let restarts = 0; restarts < 2; restarts++) {
      if (how === 'a clean restart') await storage.drain();
      storage = await node.start();
      epoch = await expectAgreement([new Client(storage)], 2, epoch);
    }
  });

  test('after a move to another engine, and after a restart', async (context) => {
    const node = new SingleNode(context);
    const storage = await node.start();
    const epoch = await write(storage);
    await storage.alterTopic('t', { engine: 'other' });
    await expectAgreement([new Client(storage)], 2, epoch);
    await expectAgreement([new Client(await node.start())], 2, epoch);
  });

  test('while the first write waits for Meta', async (context) => {
    const node = new SingleNode(context);
    const first = await node.start();
    const epoch = await write(first);
    await first.drain();
    const storage = await node.start();
    const sent = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    const commit = node.meta.commit.bind(node.meta);
    vi.spyOn(node.meta, 'commit').mockImplementation(async (mutation) => {
      if (mutation.puts?.some(({ key }) => key.startsWith('shard/'))) sent.resolve();
      await released.promise;
      return commit(mutation);
    });
    const written = write(storage);
    await sent.promise;
    expect(await expectAgreement([new Client(storage)], 2, epoch).finally(released.resolve)).toBe(epoch);
    await written;
  });

  test('after a restore from a snapshot, where a consumer that is ahead finds its offset in the gap', async (context) => {
    const node = new SingleNode(context);
    const { epoch, next } = await restoreFromSnapshot(context, node.meta, await node.engines);
    const client = new Client(await node.start());
    const restored = await expectAgreement([client], next, epoch + 1);
    expect(await client.fetch(7, epoch)).toMatchObject({ errorCode: ERRORS.FENCED_LEADER_EPOCH });
    expect(await client.endOf(epoch, restored)).toMatchObject({ leaderEpoch: epoch, endOffset: next });
    expect(await client.fetch(7, restored)).toMatchObject({ errorCode: ERRORS.NONE });
  });

  test('after a restore from an archive', async ({ onTestFinished }) => {
    const world = await ShelfWorld.open();
    onTestFinished(() => world.remove());
    await world.fill(0, 2);
    const { epoch } = await (await world.shard()).offsets();
    await vi.waitFor(async () => expect((await world.listed()).at(-1)).toMatch(/-2$/), WAIT);
    await world.loseAllButArchive();
    const { topics } = await restoreArchive({
      ...WORLD,
      meta: world.meta,
      reader: await world.archive(),
      manifest: await world.manifest(),
      instance: 'cold',
      engines: SHELF_ENGINES,
      defaultEngine: 'hot',
    });
    await world.start();
    await expectAgreement([new Client(world.node.storage)], topics[0].shards[0].next, epoch + 1);
  });
});

describe.concurrent('a consumer is not told that its epoch ends before records that it has just fetched', () => {
  test('when the first write after a restart has raised the epoch', async (context) => {
    const { storage, old } = await restartedNode(context);
    const client = new Client(storage);
    const current = await write(client.storage);
    expect(await client.fetch(2, old)).toMatchObject({ errorCode: ERRORS.NONE, highWatermark: 4 });
    expect(await new Client(client.storage).endOf(old, current)).toMatchObject({ endOffset: 2 });
    // librdkafka may retry before a Metadata response has updated the position that it asks about
    for (let attempt = 0; attempt < 4; attempt++)
      expect(await client.endOf(old, current)).toMatchObject({ errorCode: ERRORS.FENCED_LEADER_EPOCH });
    // a client that discarded the response repeats its question
    expect(await client.endOf(old, current)).toMatchObject({ errorCode: ERRORS.NONE, endOffset: 2 });
  });

  test('when it names an outdated epoch from Metadata as the last one that it fetched', async (context) => {
    const { storage, old } = await restartedNode(context);
    const client = new Client(storage);
    const current = await write(storage);
    expect(await client.fetch(2, old, old)).toMatchObject({ errorCode: ERRORS.NONE, highWatermark: 4 });
    expect(await client.fetch(4, old, old)).toMatchObject({ errorCode: ERRORS.FENCED_LEADER_EPOCH });
    expect(await client.fetch(4, current, old)).toMatchObject({ divergingEpoch: { epoch: old, endOffset: 2 } });
  });

  test('so @platformatic/kafka keeps receiving after the epoch has grown', { timeout: 60_000 }, async (context) => {
    const { storage } = await restartedNode(context);
    const { address, broker } = await runBrokerOver(storage);
    const consumer = new Consumer({ clientId: 'c', groupId: 'g', bootstrapBrokers: [address], metadataMaxAge: 60_000 });
    context.onTestFinished(() => consumer.close(true).finally(() => broker.close()));
    const offsets: bigint[] = [];
    const stream = await consumer.consume({ topics: ['t'], mode: 'earliest', maxWaitTime: 100 });
    stream.on('data', ({ offset }) => offsets.push(offset));
    for (const count of [2, 4]) {
      await vi.waitUntil(() => offsets.length === count, WAIT);
      await write(storage);
    }
    await vi.waitFor(() => expect(offsets).toEqual([0n, 1n, 2n, 3n, 4n, 5n]), WAIT);
  });

  test('when it asks while its fetch is waiting', async (context) => {
    const storage = await new SingleNode(context).start();
    const leaderEpoch = await write(storage);
    const wire = new CoreClient({}, { storage, clock: systemClock });
    const partitions = [{ partition: 0, leaderEpoch, currentLeaderEpoch: leaderEpoch }];
    wire.send(1, 12, fetchOne('t', 2, { maxWaitMs: 60_000 }));
    wire.send(23, 4, { topics: [{ topic: 't', partitions }] });
    await vi.waitUntil(() => wire.connection.inFlight === 2, WAIT);
    await write(storage);
    expect((await wire.answer(1, 12)).responses[0].partitions[0].highWatermark).toBe(4);
    expect((await wire.answer(23, 4)).topics[0].partitions[0].endOffset).toBe(4);
  });
});

describe.concurrent('all nodes of a cluster report the leader epoch that the leader accepts', () => {
  test('after a failover', async (context) => {
    const { nodes, clients } = await startCluster(context);
    const epoch = await write(clients[0].storage);
    const { leaderId } = await clients[0].metadata();
    await nodes.kill(leaderId);
    const others = clients.filter(({ id }) => id !== leaderId);
    await leaderAmong(others, others);
    await expectAgreement(others, 2, epoch + 1);
  });

  test('after a move to another node, and back', async (context) => {
    const { clients } = await startCluster(context);
    const { storage } = clients[0];
    let epoch = await write(storage);
    const { leaderId } = await clients[0].metadata();
    for (const to of [(leaderId % 3) + 1, leaderId]) {
      await storage.moveShard(storage.topic('t'), 0, to);
      await leaderAmong([clients[to - 1]], clients);
      epoch = await expectAgreement(clients, 2, epoch + 1);
    }
  });

  test('after a restore from a snapshot', async (context) => {
    const nodes = new Nodes();
    const { engines, epoch, next } = await restoreForCluster(context, nodes);
    const { clients } = await startCluster(context, nodes, { more: engines });
    await expectAgreement(clients, next, epoch + 1);
  });

  test('after opening a shard for which an earlier release stored an owner epoch that is too low', async (context) => {
    const nodes = new Nodes();
    const { engines, epoch, next } = await restoreForCluster(context, nodes);
    const [head] = (await nodes.meta.list({ prefix: 'shard/' })).entries;
    const key = OWNERS + shardName(head.key.split('/')[1], 0);
    await nodes.meta.commit({ id: 'named', puts: [{ key, value: ownerCodec.encode({ node: 1, epoch: 1 }) }] });
    const { clients } = await startCluster(context, nodes, { more: engines });
    expect(await clients[0].fetch(0, 1)).toMatchObject({ errorCode: ERRORS.FENCED_LEADER_EPOCH });
    await vi.waitFor(async () => expect((await clients[2].metadata()).leaderEpoch).toBeGreaterThan(epoch), WAIT);
    await expectAgreement(clients, next, epoch + 1);
  });
});

/**
 * Reads as a new consumer does: Metadata first, then a fetch from the leader with the epoch that Metadata reported. The
 * first read may recover the shard and so raise the epoch.
 * @param end the high watermark
 * @param atLeast a lower bound for the epoch; above 1, the shard has had a new owner, and epoch 0 must be fenced
 * @returns the epoch after the reads
 */
async function expectAgreement(clients: readonly Client[], end: number, atLeast = 0): Promise<number> {
  const leader = await leaderAmong(clients, clients);
  const reported = await Promise.all(clients.map(async (client) => (await client.metadata()).leaderEpoch));
  expect(Math.min(...reported)).toBeGreaterThanOrEqual(atLeast);
  const fetched = await leader.fetch(0, reported[0]);
  expect(fetched).toMatchObject({ errorCode: ERRORS.NONE, highWatermark: end });
  const { leaderEpoch } = await leader.metadata();
  expect(leaderEpoch).toBeGreaterThanOrEqual(Math.max(...reported));
  for (const current of [...reported, leaderEpoch]) {
    expect(await leader.latest(current)).toMatchObject({ errorCode: ERRORS.NONE, offset: end, leaderEpoch });
    const ended = await leader.endOf(leaderEpoch, current);
    expect(ended).toMatchObject({ errorCode: ERRORS.NONE, endOffset: end, leaderEpoch });
    const atEnd = await leader.fetch(end, current, leaderEpoch);
    expect(atEnd.errorCode).toBe(ERRORS.NONE);
    expect(atEnd.divergingEpoch?.epoch ?? -1).toBe(-1);
  }
  for (const other of clients)
    await vi.waitFor(async () => expect(await other.metadata()).toMatchObject({ leaderEpoch }), WAIT);
  expect(await leader.errorsWith(leaderEpoch + 1)).toEqual(Array(3).fill(ERRORS.UNKNOWN_LEADER_EPOCH));
  if (atLeast > 1) expect(await leader.errorsWith(0)).toEqual(Array(3).fill(ERRORS.FENCED_LEADER_EPOCH));
  return leaderEpoch;
}

/** Waits until all `clients` name the same one of `candidates` as the leader. */
function leaderAmong(candidates: readonly Client[], clients: readonly Client[]): Promise<Client> {
  return vi.waitUntil(async () => {
    const answers = await Promise.all(clients.map((client) => client.metadata()));
    return candidates.find(({ id }) => answers.every((answer) => answer?.leaderId === id));
  }, WAIT);
}

/** Appends two records to `t`. @returns the epoch that they were written in */
async function write(storage: Storage): Promise<number> {
  const shard = await shardOf(storage, 't');
  await shard.append([batch(['a', 'b'])]);
  return (await shard.offsets()).epoch;
}

/** A node that wrote two records in the epoch `old` before a clean restart. Its next write raises the epoch. */
async function restartedNode(context: TestContext): Promise<{ storage: Storage; old: number }> {
  const node = new SingleNode(context);
  const first = await node.start();
  const old = await write(first);
  await first.drain();
  return { storage: await node.start(), old };
}

/** Queries one node about partition 0 of `t`. */
class Client {
  readonly storage: Storage;
  readonly id: number;
  readonly #wire: CoreClient<Storage>;

  constructor(storage: Storage, id = 1) {
    this.storage = storage;
    this.id = id;
    this.#wire = new CoreClient({}, { storage, id, clock: systemClock });
  }

  async metadata(): Promise<Message> {
    const request = { topics: [{ name: 't' }], allowAutoTopicCreation: false };
    return (await this.#wire.call(3, 9, request)).topics[0].partitions[0];
  }

  async fetch(offset: number, currentLeaderEpoch: number, lastFetchedEpoch = -1): Promise<Message> {
    const request = fetchOne('t', offset, { currentLeaderEpoch, lastFetchedEpoch });
    return (await this.#wire.call(1, 12, request)).responses[0].partitions[0];
  }

  async latest(currentLeaderEpoch: number): Promise<Message> {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: -1, currentLeaderEpoch }] }];
    return (await this.#wire.call(2, 6, { replicaId: -1, topics })).topics[0].partitions[0];
  }

  async endOf(leaderEpoch: number, currentLeaderEpoch: number): Promise<Message> {
    const topics = [{ topic: 't', partitions: [{ partition: 0, leaderEpoch, currentLeaderEpoch }] }];
    return (await this.#wire.call(23, 4, { topics })).topics[0].partitions[0];
  }

  async errorsWith(epoch: number): Promise<unknown[]> {
    const answers = [await this.fetch(0, epoch), await this.latest(epoch), await this.endOf(0, epoch)];
    return answers.map(({ errorCode }) => errorCode);
  }
}

/** A standalone node whose Meta and engines survive a restart. */
class SingleNode {
  readonly meta = new MemoryMeta();
  readonly engines = persistentEngines('disk', 'other');
  #storage: Storage | undefined;

  constructor({ onTestFinished }: TestContext) {
    onTestFinished(() => this.#storage?.close());
  }

  /**
   * Starts or restarts the node. Unless `drain` was called first, a restart simulates a crash: open segments stay
   * unsealed.
   */
  async start(): Promise<Storage> {
    await this.#storage?.close();
    const engines = await this.engines;
    this.#storage = (await openNode({ meta: this.meta, engines, defaults: { engine: 'disk' } })).storage;
    return this.#storage;
  }
}

/** The engines use a separate Meta for their own rows, because a snapshot is restored only into an empty Meta. */
async function persistentEngines(...names: string[]): Promise<Map<string, EngineInstance>> {
  const meta = new MemoryMeta();
  const engine = durableMemoryEngine({ durability: 'object-store', placement: 'cluster' });
  return new Map(await Promise.all(names.map(async (name) => [name, await openInstanceOf(engine, name, meta)])));
}

async function startCluster(
  { onTestFinished }: TestContext,
  nodes = new Nodes(),
  options = {},
): Promise<{ nodes: Nodes; clients: Client[] }> {
  onTestFinished(() => nodes.close());
  const clients: Client[] = [];
  for (const id of [1, 2, 3]) clients.push(new Client((await nodes.start(id, options)).storage, id));
  return { nodes, clients };
}

async function restoreForCluster(
  context: TestContext,
  { meta }: Nodes,
): Promise<{ engines: Map<string, EngineInstance>; epoch: number; next: number }> {
  const engines = await persistentEngines('disk');
  return { engines, ...(await restoreFromSnapshot(context, meta, engines)) };
}

/** Restores the snapshot of another node into `meta` and `engines`. @returns its epoch, and the next offset */
async function restoreFromSnapshot(
  context: TestContext,
  meta: Meta,
  engines: ReadonlyMap<string, EngineInstance>,
): Promise<{ epoch: number; next: number }> {
  const old = new SingleNode(context);
  const storage = await old.start();
  const epoch = await write(storage);
  const path = await mkdtemp(join(tmpdir(), 'robust-epoch-'));
  context.onTestFinished(() => rm(path, { recursive: true }));
  const store = directoryStore(path, systemRandom);
  const ask = async (request) => [storage.pauseForSnapshot(request)];
  const cluster = systemRandom.uuid();
  const manifest = await takeSnapshot({ ...WORLD, storage, meta: old.meta, ask, store, cluster, server: 'test' });
  const policy = { rules: [], defaults: { ...DEFAULTS, engine: 'disk' }, autoCreate: true };
  const folder = await folderOf(store, manifest.name);
  const shards = [];
  const onShard = (_, shard) => shards.push(shard);
  await restoreSnapshot({ ...WORLD, folder, manifest, meta, policy, onShard, openEngines: async () => engines });
  return { epoch, next: shards[0].next };
}

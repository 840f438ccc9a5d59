import { StorageError, systemClock } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { memberClock } from '../../../../core/test/cluster/member-clock.ts';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { add, init, MAX_EPOCH } from '../../src/transactions/rules.ts';
import { CoreClient, settled } from '../support/core-client.ts';
import { fetchOne } from '../support/requests.ts';
import { committedValues, errorNameOf, Producer } from './producer.ts';

let storage = null;
let engines = null;
let client = null;
let producer = null;
const call = (...request) => client.call(...request);
const shard = (index) => storage.shard(storage.topic('t'), index);
const readCommitted = () => Promise.all([0, 1].map((index) => committedValues(shard(index))));

async function restart(settings = {}, clock = systemClock) {
  await client?.coordinators.release();
  client = new CoreClient({ settings }, { storage, clock });
  client.coordinators.start();
}

async function write(value, offset) {
  const steps = [
    await producer.add(0, 1),
    await producer.send(0, value),
    await producer.send(1, value),
    await producer.addGroup(),
    await producer.commitOffset(offset),
  ];
  expect(new Set(steps)).toEqual(new Set(['NONE']));
}

beforeEach(async () => {
  ({ storage, engines } = await openNode());
  await storage.createTopic('t', { overrides: { shards: 400 } });
  await restart();
  producer = new Producer(call);
  await producer.init();
});

afterEach(async () => {
  await client.coordinators.release();
  await storage.close();
});

it('records and offsets are committed atomically', async () => {
  await write('a', 1);
  expect([await readCommitted(), await producer.offset(), await producer.offset(0, false)]).toEqual([
    [[], []],
    'UNSTABLE_OFFSET_COMMIT',
    -1,
  ]);
  expect([await producer.end(true), await producer.end(true), await producer.end(false)]).toEqual([
    'NONE',
    'NONE',
    'INVALID_TXN_STATE',
  ]);
  await write('b', 2);
  await producer.end(false);
  expect([await readCommitted(), await producer.offset()]).toEqual([[['a'], ['a']], 1]);
  const { responses } = await call(1, 12, fetchOne('t', 0, { isolationLevel: 1 }));
  expect(responses[0].partitions[0]).toMatchObject({
    lastStableOffset: 4,
    abortedTransactions: [{ producerId: producer.who.producerId, firstOffset: 2 }],
  });
});

it.each([
  [[{ base: 0, end: 1 }], 'PRODUCER_FENCED', []],
  [[], 'NONE', ['a']],
])('if an operator gives up %j, an open transaction ends with %s', async (gaps, error, visible) => {
  await write('a', 1);
  for (const one of storage.shards(storage.topic('t')))
    vi.spyOn(one, 'acceptLosses').mockResolvedValue(one.index === 0 ? gaps : []);
  await storage.acceptLosses('t');
  await sleep({ clock: systemClock }, 2); // the next transaction begins in a later millisecond
  expect([await producer.end(true), await readCommitted()]).toEqual([error, [visible, visible]]);
  await producer.init();
  await write('b', 2);
  expect([await producer.end(true), (await readCommitted())[1]]).toEqual(['NONE', [...visible, 'b']]);
});

it('a coordinator that starts after a loss still fences the transactions that were open', async () => {
  await write('a', 1);
  for (const one of storage.shards(storage.topic('t')))
    vi.spyOn(one, 'acceptLosses').mockResolvedValue([{ base: 0, end: 1 }]);
  await storage.acceptLosses('t');
  await restart();
  expect([await producer.end(true), await readCommitted()]).toEqual(['PRODUCER_FENCED', [[], []]]);
});

it('a new producer instance aborts the open transaction of the old one, and fences it', async () => {
  await write('a', 1);
  expect(await new Producer(call).init()).toBe('NONE');
  expect([await producer.add(0), await producer.end(true), await producer.init()]).toEqual(
    Array(3).fill('PRODUCER_FENCED'),
  );
  expect([await producer.send(0, 'b'), await producer.commitOffset(2), await producer.end(true, 1)]).toEqual(
    Array(3).fill('INVALID_PRODUCER_EPOCH'),
  );
  expect([await readCommitted(), await producer.offset(), (await shard(0).offsets()).lastStable]).toEqual([
    [[], []],
    -1,
    2,
  ]);
});

it('writes outside the open transaction are refused', async () => {
  expect(await producer.add(0, 400)).toBe('OPERATION_NOT_ATTEMPTED');
  await producer.add(1);
  await producer.send(1, 'a');
  expect([await producer.send(0, 'a'), await producer.commitOffset(1), await producer.send(1, 'b', false)]).toEqual(
    Array(3).fill('INVALID_TXN_STATE'),
  );
});

it.each([
  ['a batch', () => producer.send(0, 'late')],
  ['an offset', () => producer.commitOffset(1)],
])('%s is refused if the transaction ends after the coordinator has verified it', async (_, late) => {
  await producer.add(0);
  await producer.addGroup();
  const { transactions } = client.coordinators;
  const verify = transactions.verify.bind(transactions);
  transactions.verify = async (...verifyArgs) => {
    const answer = await verify(...verifyArgs);
    await transactions.change('tx', { type: 'end', producer: producer.who, isCommit: false });
    return answer;
  };
  expect(await late()).toBe('INVALID_TXN_STATE');
  expect([await shard(0).offsets(), await producer.offset()]).toMatchObject([{ committed: 1, lastStable: 1 }, -1]);
});

it('the next coordinator finishes a partly completed commit', async () => {
  await write('a', 1);
  const nodeDown = vi.spyOn(shard(0), 'endTransaction').mockRejectedValue(new StorageError('NODE_DOWN', 'away'));
  expect([await producer.end(true), await producer.add(0), await readCommitted()]).toEqual([
    'NONE',
    'CONCURRENT_TRANSACTIONS',
    [[], ['a']],
  ]);
  await restart();
  nodeDown.mockRestore();
  await expect.poll(readCommitted).toEqual([['a'], ['a']]);
  expect([await producer.offset(), (await shard(1).offsets()).committed]).toEqual([1, 2]);
});

it('a hanging transaction is aborted on timeout, even after a restart; its producer may request a new epoch', async () => {
  expect([await producer.init(0), await producer.init(900_001)]).toEqual(Array(2).fill('INVALID_TRANSACTION_TIMEOUT'));
  await producer.init(200);
  await producer.add(0);
  await producer.send(0, 'a');
  await restart();
  await expect.poll(async () => (await shard(0).offsets()).lastStable).toBeGreaterThan(0);
  expect([await readCommitted(), await producer.end(true), await producer.init()]).toEqual([
    [[], []],
    'PRODUCER_FENCED',
    'NONE',
  ]);
});

it('a hanging transaction is aborted on timeout on a full disk, so that retention can pass it', async () => {
  await producer.init(900_000);
  await write('a', 1);
  const { engine } = engines.get('memory');
  const create = engine.create.bind(engine);
  const full = new StorageError('DISK_FULL', 'no room');
  vi.spyOn(engine, 'create').mockImplementation((id, options) =>
    options.mayUseReserve ? create(id, options) : Promise.reject(full),
  );
  await shard(0).log.rollNow();
  await restart({}, { ...systemClock, wall: () => systemClock.wall() + 900_000 });
  await expect.poll(async () => (await shard(0).offsets()).lastStable).toBe(2);
  expect(shard(0).log.open.isForMarkers).toBe(true);
});

it('one wrong clock expires no offset, transaction or transactional id', async () => {
  // offsets are cleaned up once a minute
  const timer = (ms, run) => systemClock.timer(ms === 60_000 ? 5 : ms, run);
  const { clock, jumpAlone, othersFollow } = memberClock({ ...systemClock, timer });
  await write('a', 1);
  await producer.end(true);
  await expect.poll(() => producer.offset()).toBe(1);
  await expect.poll(() => producer.add(0)).toBe('NONE');
  await producer.send(0, 'b');
  jumpAlone();
  await restart({}, clock);
  await expect.poll(() => producer.end(true)).toBe('NONE');
  await expect.poll(readCommitted).toEqual([['a', 'b'], ['a']]);
  const cleanups = vi.spyOn(client.coordinators.groups, 'shards');
  await expect.poll(() => cleanups.mock.calls.length).toBeGreaterThan(3);
  await expect.poll(() => producer.offset()).toBe(1);
  othersFollow();
  await restart({}, clock);
  await expect.poll(() => producer.offset()).toBe(-1);
  await expect.poll(() => producer.end(true)).toBe('INVALID_PRODUCER_ID_MAPPING');
});

it('an unused transactional id expires', async () => {
  await restart({ transactionalIdExpiryMs: 1 });
  await expect.poll(() => producer.end(true)).toBe('INVALID_PRODUCER_ID_MAPPING');
});

it('a deleted topic does not block a transaction', async () => {
  await write('a', 1);
  await storage.deleteTopic('t');
  expect([await producer.end(true), await producer.addGroup()]).toEqual(['NONE', 'NONE']);
});

it('a transactional commit too large for one step applies all its offsets, except one that was later overwritten outside the transaction', async () => {
  await producer.addGroup();
  await producer.commitOffset(7, [...Array(400).keys()], 'x'.repeat(4000));
  await call(8, 8, {
    groupId: 'g',
    memberId: '',
    topics: [{ name: 't', partitions: [{ partitionIndex: 5, committedOffset: 9, committedMetadata: '' }] }],
  });
  await restart();
  await expect.poll(() => producer.end(true)).toBe('NONE');
  await expect
    .poll(async () => [await producer.offset(0), await producer.offset(5), await producer.offset(399)])
    .toEqual([7, 9, 7]);
});

it('an operator finds an open transaction, and can abort it in a partition', async () => {
  await write('a', 1);
  const listed = (stateFilters) => call(66, 1, { stateFilters, producerIdFilters: [] });
  expect((await listed(['Ongoing'])).transactionStates).toMatchObject([{ transactionalId: 'tx' }]);
  expect(await listed(['Empty', 'Odd'])).toMatchObject({ transactionStates: [], unknownStateFilters: ['Odd'] });
  const [known, unknown] = (await call(65, 0, { transactionalIds: ['tx', 'no'] })).transactionStates;
  expect(known).toMatchObject({
    ...producer.who,
    transactionState: 'Ongoing',
    topics: [{ topic: 't', partitions: [0, 1] }],
  });
  expect(errorNameOf(unknown.errorCode)).toBe('TRANSACTIONAL_ID_NOT_FOUND');
  const topics = [{ name: 't', partitionIndexes: [0] }];
  const producers = async () => (await call(61, 0, { topics })).topics[0].partitions[0].activeProducers;
  expect(await producers()).toMatchObject([{ ...producer.who, lastSequence: 0, currentTxnStartOffset: 0 }]);
  await call(27, 1, { markers: [{ ...producer.who, transactionResult: false, topics, coordinatorEpoch: 0 }] });
  expect(await producers()).toMatchObject([{ currentTxnStartOffset: -1 }]);
});

it('epoch exhaustion allocates one new producer id, however often the client retries', () => {
  const known = { producerId: 1, producerEpoch: MAX_EPOCH };
  const last = { ...init(undefined, { timeoutMs: 1, known: null, unusedProducerId: 1 }), ...known };
  const next = init(last, { timeoutMs: 1, known, unusedProducerId: 2 });
  expect(next).toMatchObject({ producerId: 2, producerEpoch: 0 });
  expect(init(next, { timeoutMs: 1, known, unusedProducerId: 3 })).toBe(next);
  expect(add(next, { partitions: { t: [...Array(50_001).keys()] }, groups: [] }, 0)).toBe('POLICY_VIOLATION');
});

it('if the first batch of a producer fails because the coordinator is unreachable, a later batch is not stored before it', async () => {
  await producer.add(0);
  vi.spyOn(client.services.transactions, 'verify').mockRejectedValueOnce(new StorageError('NODE_DOWN', 'away'));
  expect(await producer.send(0, 'a')).toBe('NOT_ENOUGH_REPLICAS');
  producer.sequences = [1];
  expect(await producer.send(0, 'b')).toBe('OUT_OF_ORDER_SEQUENCE_NUMBER');
  producer.sequences = [0];
  await producer.send(0, 'a');
  await producer.send(0, 'b');
  await producer.end(true);
  await expect.poll(readCommitted).toEqual([['a', 'b'], []]);
});

it.each([
  ['offsets', 'verify', (late) => late.commitOffset(1)],
  ['a batch', 'verify', (late) => late.send(2, 'late')],
  ['InitProducerId', 'allocateProducerId', (late) => late.init()],
])('%s abandoned by the client: the next transaction is unaffected', async (_, method, sendRequest) => {
  await write('a', 1);
  const abandonedClient = new CoreClient({}, { storage, clock: systemClock, coordinators: client.coordinators });
  const slow = method === 'verify' ? client.services.transactions : storage;
  const [called, answer] = [Promise.withResolvers(), Promise.withResolvers()];
  vi.spyOn(slow, method).mockImplementationOnce((...callArgs) => {
    called.resolve(callArgs);
    return answer.promise;
  });
  const late = Object.assign(new Producer((...request) => abandonedClient.call(...request)), { who: producer.who });
  sendRequest(late).catch(() => {});
  const callArgs = await called.promise;
  abandonedClient.connection.close('shutdown');
  await producer.end(false);
  await expect.poll(() => producer.add(2)).toBe('NONE');
  await write('b', 2);
  answer.resolve(slow[method](...callArgs));
  await Promise.allSettled([answer.promise]);
  await settled();
  expect(await producer.end(true)).toBe('NONE');
  await expect.poll(() => producer.add(2)).toBe('NONE');
  expect([await producer.offset(), await committedValues(shard(2))]).toEqual([2, []]);
});

it('a group with only uncommitted transactional offsets exists, and deleting the group or the offsets discards them', async () => {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0 }] }];
  await write('a', 1);
  expect((await call(16, 4, { statesFilter: [] })).groups).toMatchObject([{ groupId: 'g', groupState: 'Empty' }]);
  expect(errorNameOf((await call(47, 0, { groupId: 'g', topics })).errorCode)).toBe('NONE');
  await producer.commitOffset(2, [1]);
  expect(await producer.offset(0)).toBe(-1);
  expect(errorNameOf((await call(42, 2, { groupsNames: ['g'] })).results[0].errorCode)).toBe('NONE');
  await producer.end(true);
  expect([await producer.offset(0), await producer.offset(1)]).toEqual([-1, -1]);
});

it('a request for all offsets of a group leaves out partitions that only an open transaction has', async () => {
  await write('a', 1);
  expect(await call(9, 7, { groupId: 'g', topics: null, requireStable: true })).toMatchObject({
    errorCode: 0,
    topics: [],
  });
});

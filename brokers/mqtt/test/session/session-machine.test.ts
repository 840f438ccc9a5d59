import { shardOf } from '@robustmq/broker-common/internal/topics';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { cases } from '../../../../test/support/seeds.ts';
import { sessionMachine } from '../../src/session/session-machine.ts';

const shardOfKey = (key) => shardOf(Buffer.from(key), 16);

/** Runs the state machine on a shard that keeps every record, with a clock controlled by the test. */
class SessionShard {
  readonly wills = [];
  readonly records = [];
  readonly deletedUsers = new Set();
  now = 1_800_000_000_000;
  machine;
  state;

  constructor({ isCluster = false } = {}) {
    const willIsDue = { answered: (due) => this.wills.push(due), failed: () => {} };
    this.machine = sessionMachine({
      willIsDue,
      shardOf: shardOfKey,
      ended: { answered: () => {}, failed: () => {} },
      restored: isCluster ? () => {} : undefined,
      afterCleanup: (_, to) => to,
      isDeleted: (user) => this.deletedUsers.has(user),
    });
    this.state = this.machine.create();
  }

  run(command) {
    const answers = [];
    const to = { answered: (answer) => answers.push(answer), failed: (failure) => answers.push(failure) };
    this.#applyResult(this.machine.handle(this.state, { to, ...command }, this.now));
    return answers[0];
  }

  pass(ms) {
    for (const end = this.now + ms; this.machine.due(this.state) <= end;) {
      this.now = Math.max(this.now, this.machine.due(this.state));
      this.#applyResult(this.machine.tick(this.state, this.now));
    }
    this.now += ms;
  }

  /** Simulates a kill, after which the next process replays the log. */
  restart() {
    this.state = this.replayed();
    this.machine.loaded(this.state, this.now);
  }

  replayed() {
    const state = this.machine.create();
    for (const record of this.records) this.machine.apply(state, record);
    return state;
  }

  #applyResult({ records, out, publish }) {
    for (const record of records) {
      this.records.push(record);
      this.machine.apply(this.state, record);
    }
    for (const { to, answer } of out) to.answered(answer);
    if (publish !== undefined) this.#applyResult(publish.published(this.now));
  }
}

const NO_PROGRESS = { next: [], sent: [] };
const will = { topic: 'w', qos: 1, retain: false, timestamp: 0, delay: 10, payload: '', properties: {} };
const connect = (more = {}) => ({
  type: 'connect',
  client: 'c',
  connection: 'one',
  cleanStart: false,
  expiry: 60,
  user: null,
  ...more,
});
const leave = (more = {}) => ({
  type: 'leave',
  client: 'c',
  connection: 'one',
  expiry: 60,
  hasWill: true,
  ...NO_PROGRESS,
  ...more,
});

describe('a session', () => {
  test('can be resumed until it expires, even across restarts', () => {
    const shard = new SessionShard();
    expect(shard.run(connect())).toEqual({ isStored: true, found: undefined });
    shard.run(leave({ next: [['t', 0, 5]] }));
    shard.pass(59_000);
    shard.restart();
    expect(shard.run(connect()).found.next).toEqual([['t', 0, 5]]);
    shard.restart(); // the client counts as having left at the restart
    shard.pass(59_000);
    expect(shard.run(connect()).found).toBeDefined();
    shard.run(leave());
    shard.pass(61_000);
    expect(shard.run(connect()).found).toBeUndefined();
  });

  test('with expiry 0 has no record, and a clean start ends the previous one', () => {
    const shard = new SessionShard();
    expect(shard.run(connect({ expiry: 0 }))).toEqual({ isStored: false, found: undefined });
    expect(shard.records).toEqual([]);
    shard.run(connect());
    shard.run(leave());
    expect(shard.run(connect({ cleanStart: true, expiry: 0 })).found).toBeUndefined();
    expect(shard.replayed().size).toBe(0);
  });

  test('belongs to the latest connection', () => {
    const shard = new SessionShard();
    shard.run(connect());
    shard.run(connect({ connection: 'two' }));
    shard.run(leave({ next: [['t', 0, 5]] }));
    shard.run({
      type: 'leave',
      client: 'c',
      connection: 'two',
      expiry: 60,
      hasWill: false,
      next: [['t', 0, 7]],
      sent: [],
    });
    expect(shard.run(connect()).found.next).toEqual([['t', 0, 7]]);
  });

  test('does not submit its will again if its client reconnects while the will is being published', () => {
    const shard = new SessionShard();
    shard.run(connect({ will: { ...will, delay: 0 } }));
    shard.run(leave());
    shard.pass(1);
    shard.run(connect({ connection: 'two' }));
    expect(shard.wills).toHaveLength(1);
  });

  test('has its will published after its delay, and after a kill only once its client has had time to reconnect', () => {
    const shard = new SessionShard();
    shard.run(connect({ will }));
    shard.run(leave());
    shard.pass(9000);
    expect(shard.wills).toEqual([]);
    shard.pass(2000);
    expect(shard.wills).toHaveLength(1);
    shard.run({ type: 'will', id: shard.wills[0].id, message: {} });
    shard.pass(40_000);
    expect(shard.wills).toHaveLength(1);
    shard.run(connect({ will: { ...will, delay: 0 } }));
    shard.restart();
    shard.pass(29_000);
    expect(shard.wills).toHaveLength(1);
    shard.pass(2000);
    expect(shard.wills).toHaveLength(2);
  });
});

describe('a session in a cluster', () => {
  const kept = { connection: '2-a.1' };
  const living = (...gateways) => ({ type: 'living', gateways: new Set(gateways), silent: new Set([3]) });

  test('is held by one connection, which gets time to leave, even after a lost response or an owner change', () => {
    const shard = new SessionShard({ isCluster: true });
    for (let times = 0; times < 2; times++)
      expect(shard.run(connect(kept))).toEqual({ isStored: true, found: undefined });
    shard.restart();
    const other = { connection: '1-b.1' };
    expect(shard.run(connect(other)).heldBy).toBe('2-a.1');
    expect(shard.run(connect({ ...other, isForced: true })).found).toBeDefined();
    expect(shard.run({ type: 'released', client: 'c', packetId: 1, ...kept })).toMatchObject({ code: 'FENCED' });
    shard.run(leave(other));
    expect(shard.run(connect(kept)).found).toBeDefined();
  });

  test('goes to the newest connection, even if a second connection is still waiting for the first to leave', () => {
    const shard = new SessionShard({ isCluster: true });
    const [second, third] = [{ connection: '1-b.1' }, { connection: '3-c.1' }];
    shard.run(connect(kept));
    expect(shard.run(connect(second)).heldBy).toBe('2-a.1');
    shard.run(leave(kept));
    expect(shard.run(connect(third)).found).toBeDefined();
    expect(shard.run(connect({ ...second, isForced: true }))).toMatchObject({ code: 'FENCED' });
    shard.run(leave(third));
    expect(shard.run(connect(second)).found).toBeDefined();
    expect(shard.state.newest.size).toBe(0);
  });

  test('outlives its node and has its will published, unless the node turns out to be alive', () => {
    const shard = new SessionShard({ isCluster: true });
    shard.run(connect({ ...kept, will, expiry: 0 }));
    shard.run(connect({ client: 'd', connection: '3-c.1', will }));
    shard.run(living('2-a'));
    shard.pass(40_000);
    expect(shard.wills).toEqual([]);
    shard.run(living('2-newer'));
    shard.pass(10_000);
    expect(shard.run({ type: 'stand', client: 'c', ...kept, ...NO_PROGRESS })).toBeUndefined();
    shard.pass(40_000);
    expect(shard.wills).toEqual([]);
    shard.run(living());
    shard.pass(31_000);
    expect(shard.wills).toMatchObject([{ client: 'c' }]);
    shard.run({ type: 'will', id: shard.wills[0].id, message: {} });
    shard.pass(1000);
    expect(shard.replayed().size).toBe(1);
    shard.run(connect({ ...kept, will, expiry: 0 }));
    shard.run(living());
    shard.pass(1000);
    shard.run(connect({ connection: '1-b.1', cleanStart: true, expiry: 0, isIn: true }));
    expect(shard.wills).toHaveLength(1);
    shard.run(connect({ client: 'e', connection: '2-newer.1', expiry: 0 }));
    shard.run(living());
    shard.pass(10_000);
    expect(shard.run({ type: 'stand', client: 'e', connection: '2-newer.1', ...NO_PROGRESS })).toBeUndefined();
  });
});

test('replaying the log reproduces the in-memory state, whatever clients do', async () => {
  const client = fc.constantFrom('a', 'b');
  const packetId = fc.integer({ min: 1, max: 4 });
  const place = fc.tuple(fc.constant('t'), fc.nat(1), fc.nat(20));
  const filters = fc.uniqueArray(fc.nat(40), { maxLength: 25 }).map((all) => all.map((at) => `f${at}`));
  const command = fc.oneof(
    fc.record({ type: fc.constant('connect'), client, cleanStart: fc.boolean(), expiry: fc.constantFrom(0, 60) }),
    fc.record({ type: fc.constant('leave'), client, expiry: fc.constantFrom(0, 60), hasWill: fc.boolean() }),
    fc.record({
      type: fc.constant('subscribe'),
      client,
      add: filters.map((all) => all.map((filter) => ({ filter, qos: 1 }))),
      remove: filters,
    }),
    fc.record({ type: fc.constant('receive'), client, packetId, message: fc.constant({}) }),
    fc.record({ type: fc.constant('sending'), client, packetId, flight: fc.record({ place }) }),
    fc.record({ type: fc.constantFrom('done', 'forgotten', 'released'), client, packetId }),
    fc.record({ type: fc.constant('pass'), client, ms: fc.constantFrom(1000, 61_000) }),
  );
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 40 }), (commands) => {
      const shard = new SessionShard();
      for (const { ms, ...each } of commands) {
        if (ms !== undefined) shard.pass(ms);
        else shard.run({ connection: each.client, ...NO_PROGRESS, ...each });
        const replayed = shard.replayed();
        for (const id of ['a', 'b'])
          expect([replayed.get(id), replayed.extras(id)]).toEqual([shard.state.get(id), shard.state.extras(id)]);
      }
      // a removed session leaves no state behind
      shard.run(connect({ client: 'a', cleanStart: true, expiry: 0 }));
      expect([shard.state.get('a'), shard.state.extras('a')]).toEqual([undefined, undefined]);
    }),
    { numRuns: cases(200) },
  );
});

test('a connection whose session was ended by a clean start leaves no packet id for a later session', () => {
  const shard = new SessionShard();
  shard.run(connect());
  shard.run(connect({ connection: 'two', cleanStart: true, expiry: 0 }));
  const answer = shard.run({ type: 'receive', client: 'c', connection: 'one', packetId: 1, message: {} });
  expect(answer).toMatchObject({ code: 'FENCED' });
  expect(shard.state.extras('c')).toBeUndefined();
});

describe('A QoS 2 message that is still being stored when its client reconnects', () => {
  /**
   * Sends the same PUBLISH on two connections. Returns the publication that each caused, and the connections that got a
   * response.
   */
  function publishTwice(shard, again) {
    const answered = [];
    const receive = (connection) => {
      const to = { answered: () => answered.push(connection) };
      const command = { type: 'receive', client: 'c', connection, packetId: 7, message: {}, to };
      return shard.machine.handle(shard.state, command, shard.now).publish;
    };
    shard.run(connect());
    const first = receive('one');
    shard.run(connect({ connection: 'two', ...again }));
    return { first, second: receive('two'), answered };
  }

  test('is published once, and both connections are answered when it is stored', () => {
    const { first, second, answered } = publishTwice(new SessionShard());
    expect([second, answered]).toEqual([undefined, []]);
    for (const { to } of first.published().out) to.answered();
    expect(answered).toEqual(['one', 'two']);
  });

  test('is independent of the same packet id in a new session', () => {
    const { first, second } = publishTwice(new SessionShard(), { cleanStart: true });
    expect([first.published().records.length, second.published().records.length]).toEqual([0, 1]);
  });
});

test('a due will that was not published is submitted again after a restart, and only one command publishes it', () => {
  const shard = new SessionShard();
  shard.run(connect({ will }));
  shard.run(connect({ connection: 'two', cleanStart: true, expiry: 0 }));
  shard.restart();
  const [before, after] = shard.wills;
  expect(after).toEqual(before);
  const publish = () => shard.machine.handle(shard.state, { type: 'will', id: after.id, message: {} }, 0).publish;
  expect([publish()?.messages.length, publish()]).toEqual([1, undefined]);
});

test("the key of a due will hashes to its client's shard", () => {
  const shard = new SessionShard();
  const clients = Array.from({ length: 50 }, (_, at) => `device-${at}`);
  for (const client of clients) {
    shard.run(connect({ client, will }));
    shard.run(connect({ client, connection: 'two', cleanStart: true, expiry: 0 }));
  }
  expect(shard.wills.map(({ id }) => shardOfKey(id))).toEqual(clients.map(shardOfKey));
});

test('the sessions of a deleted user are removed, whether offline, connected or not loaded yet', () => {
  const shard = new SessionShard();
  const users = { away: 'zoë', connected: 'zoë', unloaded: 'bob', other: 'carol', token: 'zoë' };
  for (const [client, user] of Object.entries(users)) {
    shard.run(connect({ client, user, will, isReadmitted: client === 'token' }));
    shard.run({ type: 'receive', client, connection: 'one', packetId: 1, message: {} });
    if (client !== 'connected') shard.run(leave({ client }));
  }
  const stored = () => Object.keys(users).filter((id) => shard.replayed().get(id) ?? shard.replayed().extras(id));
  shard.deletedUsers.add('zoë');
  shard.run({ type: 'users' });
  shard.pass(1);
  shard.run(leave({ client: 'connected' }));
  expect(stored()).toEqual(['unloaded', 'other', 'token']);
  shard.deletedUsers.add('bob');
  shard.restart();
  shard.pass(1);
  expect(stored()).toEqual(['other', 'token']);
  shard.pass(61_000);
  expect([stored(), shard.wills.map(({ client }) => client).sort()]).toEqual([[], ['other', 'token']]);
});

test('the position of a shared group is removed with the last shared subscription', () => {
  const shard = new SessionShard();
  const change = { type: 'subscribe', client: 'c', connection: 'one', add: [], remove: [], ...NO_PROGRESS };
  shard.run(connect());
  shard.run({ ...change, add: [{ filter: '$share/g/a', qos: 1 }], groups: { '$share/g/a': [['t', 0, 1]] } });
  shard.run({ ...change, remove: ['$share/g/a'] });
  expect(shard.replayed().get('c').groups).toBeUndefined();
});

import { describe, expect, it, vi } from 'vitest';
import type { ConsumerHeartbeatCommand } from '../../src/groups/consumer/commands.ts';
import { difference, NO_PARTITIONS, type Partitions } from '../../src/groups/consumer/partitions.ts';
import { encodeAssignment } from '../../src/groups/consumer-protocol.ts';
import { headRecord, memberRecord, readRecord } from '../../src/groups/records.ts';
import type { KafkaSettings } from '../../src/settings.ts';
import { FakeTopics } from './fake-topics.ts';
import { GroupScript, protocolsOf } from './group-script.ts';

const DAY_MS = 86_400_000;

/** Adds members of the consumer protocol, which give up partitions as soon as they are told to. */
class Script extends GroupScript {
  readonly topics = new FakeTopics();
  readonly members = new Map<string, { epoch: number; owned: Partitions }>();

  constructor(partitions: number, settings: Partial<KafkaSettings> = {}) {
    super(settings);
    this.topics.set('t', partitions);
  }

  /** Returns the error, or the member's epoch and partitions. */
  send(memberId: string, options: Partial<ConsumerHeartbeatCommand> = {}): string {
    const { epoch, owned } = this.members.get(memberId) ?? { epoch: 0, owned: NO_PARTITIONS };
    let result = '';
    this.run({
      type: 'consumerHeartbeat',
      group: 'g',
      memberId,
      epoch,
      owned,
      instanceId: null,
      rackId: null,
      clientId: 'c',
      clientHost: 'h',
      rebalanceTimeoutMs: 30_000,
      topicNames: ['t'],
      regex: null,
      assignor: null,
      lookup: this.topics,
      to: {
        answered: (answer) => {
          if ('epoch' in answer) this.members.set(memberId, { epoch: answer.epoch, owned: answer.assignment ?? owned });
          const shown = [...(answer.assignment ?? [])].map(([id, some]) => `${id}:${some.toSorted()}`);
          result = 'error' in answer ? answer.error : [answer.epoch, ...shown].join(' ');
        },
        failed: () => {},
      },
      ...options,
    });
    return result;
  }
}

it('members follow partitions that stay in another zone, but not a move that is soon undone', () => {
  const group = new Script(4);
  const after = (zones: string, seconds: number): string[] => {
    group.topics.zones.set('t', [...zones]);
    let answers: string[] = [];
    for (let second = 0; second < seconds; second++) {
      group.pass(1000);
      answers = ['a', 'b'].map((id) => group.send(id, { rackId: id }));
    }
    return answers;
  };
  const first = after('abab', 10);
  expect(first).toEqual(['2 t:0,2', '2 t:1,3']);
  expect([after('baba', 14), after('abab', 60)]).toEqual([first, first]);
  const moved = after('baab', 35);
  expect(moved).toEqual(['3 t:1,2', '3 t:0,3']);
  group.changeOwner();
  expect(after('baab', 60)).toEqual(moved);
});

describe('reconciliation', () => {
  it('hands over a partition only after its owner has confirmed the revocation, also across a failover', () => {
    const group = new Script(4);
    expect(group.send('a')).toBe('1 t:0,1,2,3');
    expect(group.send('b')).toBe('2');
    expect(group.send('a')).toBe('1 t:0,1');
    group.changeOwner();
    expect(group.send('b')).toBe('2');
    expect(group.send('a', { owned: null })).toBe('1');
    expect(group.send('a')).toBe('2 t:0,1');
    expect(group.send('b')).toBe('2 t:2,3');
    expect(group.state.get('g')?.state).toBe('Stable');
  });

  it('removes a member that does not revoke within its rebalance timeout, although it sends heartbeats', () => {
    const group = new Script(2);
    group.send('a');
    const stuck = { owned: group.members.get('a')?.owned };
    group.send('b');
    group.send('a', stuck);
    group.pass(29_999);
    expect([group.send('a', stuck), group.send('b')]).toEqual(['1 t:0', '2']);
    group.pass(1);
    expect([group.send('a', stuck), group.send('b')]).toEqual(['UNKNOWN_MEMBER_ID', '3 t:0,1']);
  });

  it('expires its members after a failover without any traffic', () => {
    const group = new Script(2);
    group.send('a');
    group.changeOwner();
    group.pass(44_999);
    expect(group.state.get('g')?.state).toBe('Stable');
    group.pass(1);
    expect(group.state.get('g')?.state).toBe('Empty');
    group.pass(DAY_MS);
    group.tidy('t');
    expect([group.log.size, group.state.get('g')]).toEqual([0, undefined]);
  });

  it('follows a topic that grows, is deleted and is recreated', () => {
    const group = new Script(1);
    group.send('a');
    group.topics.set('t', 2);
    group.changeOwner();
    expect(group.send('a')).toBe('2 t:0,1');
    group.topics.byName.clear();
    expect([group.send('a'), group.send('a')]).toEqual(['2', '3']);
    group.topics.set('t', 1, 'new');
    expect(group.send('a')).toBe('4 new:0');
  });

  it('shares a new topic from the start, instead of giving it to the member that notices it first', () => {
    const group = new Script(2);
    group.topics.byName.clear();
    for (const name of ['a', 'b', 'a']) group.send(name);
    group.topics.set('t', 2);
    expect(['a', 'b', 'a'].map((name) => group.send(name))).toEqual(['2', '3 t:1', '3 t:0']);
  });

  it.each(['uniform', 'range'] as const)(
    'with 1,000 members and 10,000 partitions, one that joins pauses only the 9 partitions that move (%s)',
    (assignor) => {
      const group = new Script(10_000);
      const names = Array.from({ length: 1000 }, (_, i) => `m${i}`);
      let paused = 0;
      const settle = (): void => {
        do {
          for (const name of names) {
            const before = group.members.get(name)?.owned ?? NO_PARTITIONS;
            group.send(name, { assignor });
            paused += difference(before, group.members.get(name).owned).get('t')?.length ?? 0;
          }
          group.pass(1000);
        } while (group.state.get('g')?.state !== 'Stable');
      };
      settle();
      paused = 0;
      names.push('new');
      settle();
      expect([paused, group.members.get('new')?.owned.get('t')?.length]).toEqual([9, 9]);
    },
    60_000,
  );
});

describe('membership', () => {
  it('keeps the partitions of a static member while it restarts', () => {
    const group = new Script(2);
    const instance = { instanceId: 'i' };
    group.send('a', instance);
    expect(group.send('b', instance)).toBe('UNRELEASED_INSTANCE_ID');
    expect(group.send('a', { ...instance, epoch: -2 })).toBe('-2');
    group.changeOwner();
    expect(group.send('b', instance)).toBe('1 t:0,1');
    expect(group.send('a', { ...instance, epoch: 1 })).toBe('FENCED_INSTANCE_ID');
  });

  it('makes a client start over if it rejoins with an incomplete request', () => {
    const group = new Script(2);
    group.send('a');
    group.send('a', { epoch: -1, owned: null });
    expect(group.send('a', { epoch: 0, owned: null, rebalanceTimeoutMs: null })).toBe('FENCED_MEMBER_EPOCH');
    expect(group.send('a', { epoch: 0, owned: NO_PARTITIONS })).toBe('3 t:0,1');
  });

  it('refuses one member more than the limit', () => {
    const group = new Script(2, { groupMaxMembers: 2 });
    expect(['a', 'b', 'c'].map((name) => group.send(name)).at(-1)).toBe('GROUP_MAX_SIZE_REACHED');
  });

  it('refuses to convert a classic member whose row would not fit in a batch', () => {
    const group = new Script(2);
    group.join('a', { protocols: protocolsOf(...Array.from({ length: 40 }, (_, i) => `${i}`.padEnd(30_000))) });
    expect(group.send('b')).toBe('GROUP_ID_NOT_FOUND');
  });

  it('refuses to convert a classic group whose assignments carry user data', () => {
    const group = new Script(2);
    group.join('a', { protocols: protocolsOf('custom') });
    const withUserData = Buffer.concat([encodeAssignment([]).subarray(0, -4), Buffer.of(0, 0, 0, 1, 7)]);
    group.sync('a', {}, { assignments: new Map([['a', withUserData]]) });
    expect(group.send('b')).toBe('GROUP_ID_NOT_FOUND');
    expect(group.state.get('g')?.phase).toBe('Stable');
  });
});

describe('classic members', () => {
  it.each(['range', 'roundrobin', 'sticky', 'cooperative-sticky'])('are converted despite user data of %s', (name) => {
    const group = new Script(2);
    group.join('a', { protocols: protocolsOf(name) });
    const withUserData = Buffer.concat([encodeAssignment([]).subarray(0, -4), Buffer.of(0, 0, 0, 1, 7)]);
    group.sync('a', {}, { assignments: new Map([['a', withUserData]]) });
    expect(group.send('b')).toMatch(/^2 t:\d$/);
  });

  it('cannot rejoin with the id that they had before they expired', () => {
    const group = new Script(2);
    const options = { lookup: group.topics, requiresKnownMemberId: true };
    group.send('b');
    group.join('a', options);
    group.join('a', { ...options, memberId: 'a' });
    group.pass(10_000);
    group.join('a', { ...options, memberId: 'a' });
    expect(group.responses()).toEqual(['a: MEMBER_ID_REQUIRED', 'a: joined 2, range', 'a: UNKNOWN_MEMBER_ID']);
  });
});

describe('a crash that keeps only the first rows of a protocol change', () => {
  /** Classic member `a` reads partition 0, and `b` reads partition 1. */
  function classicGroup(): Script {
    const group = new Script(2);
    group.join('a');
    group.join('b');
    group.join('a', { memberId: 'a' });
    const assignments = new Map(['a', 'b'].map((id, i) => [id, encodeAssignment([{ topic: 't', partitions: [i] }])]));
    group.sync('a', {}, { assignments });
    group.sync('b');
    return group;
  }

  function crashAfterRowOfA(group: Script, change: () => void): void {
    const before = new Map(group.log);
    const handle = vi.spyOn(group.machine, 'handle');
    change();
    const { records } = handle.mock.results[0].value;
    const count = records.findIndex(({ key }) => key === memberRecord('g', 'a', null).key) + 1;
    expect(count).toBeGreaterThan(0);
    group.log.clear();
    for (const [key, value] of before) group.log.set(key, value);
    for (const { key, value } of records.slice(0, count))
      if (value === null) group.log.delete(key);
      else group.log.set(key, value);
    group.members.clear();
    group.changeOwner();
    group.responses();
  }

  it('holds the assignments of an upgrade until the lost members have timed out', () => {
    const group = classicGroup();
    crashAfterRowOfA(group, () => group.send('c'));
    group.beat('a', { lookup: group.topics });
    expect(group.send('c')).toBe('2');
    group.pass(9999);
    expect(group.send('c')).toBe('2');
    group.pass(1);
    expect(group.send('c')).toMatch(/ t:0,1$/);
  });

  it('does not rebalance after a downgrade until the lost members have timed out', () => {
    const group = classicGroup();
    const options = { lookup: group.topics };
    group.send('c', { topicNames: [] });
    group.send('c', { epoch: -1 });
    group.beat('a', options);
    group.join('a', { ...options, memberId: 'a' });
    group.join('b', { ...options, memberId: 'b' });
    crashAfterRowOfA(group, () => group.sync('b', {}, options));
    for (const ms of [0, 9999, 1]) {
      group.pass(ms);
      group.beat('b', options);
    }
    expect(group.responses()).toEqual(['b: fine', 'b: fine', 'b: REBALANCE_IN_PROGRESS']);
  });
});

describe('limits', () => {
  const ownedBy = (group: Script, name: string) => group.members.get(name).owned;

  it('keep a running member on its topics when one more matches, also after a failover', () => {
    const group = new Script(1);
    const names = Array.from({ length: 2500 }, (_, i) => `t${i}`);
    for (const name of ['new', ...names]) group.topics.set(name, 1);
    const send = (id: string, matching: string[]): string => {
      group.pass(1000);
      return group.send(id, { topicNames: [], regex: '.*', matches: { regex: '.*', names: matching } });
    };
    const before = send('a', names);
    expect(send('a', ['new', ...names])).toBe(before);
    group.changeOwner();
    expect(send('a', ['new', ...names])).toBe(before);
    expect(group.topics.overflows).toEqual([true, true]);
    expect(send('b', ['new', ...names])).toBe('INVALID_REQUEST');
    send('a', ['new', ...names.slice(1)]);
    send('a', ['new', ...names.slice(1)]);
    expect([ownedBy(group, 'a').has('new'), ownedBy(group, 'a').has('t0')]).toEqual([true, false]);
  });

  it('keep running members of both protocols when a topic grows too large', () => {
    const group = new Script(2);
    group.send('a');
    group.join('b', { lookup: group.topics });
    group.topics.set('t', 40_001);
    group.beat('b', { lookup: group.topics });
    expect([group.send('a'), group.responses().at(-1)]).toEqual(['1 t:0', 'b: fine']);
    expect(group.topics.overflows).toEqual([true, false]);
  });

  it('refuse a member that brings the group to more than 200,000 partitions', () => {
    const group = new Script(1);
    const names = ['a', 'b', 'c', 'd', 'e'];
    for (const name of names) group.topics.set(name, 40_000);
    for (const name of names) expect(group.send(name, { topicNames: [name] })).toMatch(/^\d/);
    expect(group.send('f')).toBe('GROUP_MAX_SIZE_REACHED');
    expect(group.send('f', { topicNames: ['a'] })).toMatch(/^\d/);
  });

  it('refuse a member that brings the distinct subscriptions to more than 250,000 topics', () => {
    const group = new Script(1);
    const names = Array.from({ length: 2600 }, (_, i) => `t${i}`);
    for (const name of names) group.topics.set(name, 1);
    const join = (i: number): string => group.send(`m${i}`, { topicNames: names.slice(i, i + 2500) });
    for (let i = 0; i < 100; i++) expect(join(i)).toMatch(/^\d/);
    expect(join(100)).toBe('GROUP_MAX_SIZE_REACHED');
    // the members and partitions alone would pause the next assignment for 54 ms
    group.pass(1000);
    join(0);
    expect(group.state.get('g').consumer.nextAssignmentAt - group.now).toBeGreaterThan(500);
  }, 60_000);

  it('renew the session of a member whose regular expression is still being matched', () => {
    const group = new Script(1);
    const matches = { regex: 't', names: ['t'] };
    group.send('a', { regex: 't', matches });
    group.pass(44_000);
    group.send('a');
    group.pass(44_000);
    expect(group.send('a', { matches })).toBe('1 t:0');
  });
});

describe('offsets', () => {
  const withOldOffsets = (): Script => {
    const group = new Script(1, { groupConsumerSessionTimeoutMs: 30 * DAY_MS });
    for (const topic of ['t', 'other']) group.commit(5, { topic });
    group.send('a');
    group.pass(8 * DAY_MS);
    return group;
  };

  it.each([
    ['outside a transaction', undefined, 'STALE_MEMBER_EPOCH'],
    ['in a transaction', { producerId: 1, number: 1 }, 'ILLEGAL_GENERATION'],
  ])('can be committed with an earlier epoch only for partitions owned ever since, %s', (_, transaction, stale) => {
    const group = new Script(2);
    for (const name of ['a', 'b', 'a', 'a', 'b']) group.send(name);
    group.send('b', { epoch: -1 });
    expect(group.send('a')).toBe('3 t:0,1');
    const errors: string[] = [];
    const to = { answered: ([error]) => errors.push(error), failed: () => {} };
    const member = { group: 'g', memberId: 'a', instanceId: null, supportsMemberEpochs: true, transaction };
    for (const generation of [1, 3, 4])
      for (const partition of [0, 1]) {
        const offsets = [{ topicId: 't', partition, offset: 1, leaderEpoch: 0, metadata: '' }];
        group.run({ type: 'commit', ...member, generation, retentionMs: -1, offsets, to });
      }
    expect(errors).toEqual(['NONE', stale, 'NONE', 'NONE', stale, stale]);
  });

  it('expire only for topics that no member subscribes to', () => {
    const group = withOldOffsets();
    group.changeOwner();
    group.tidy('t', 'other');
    expect(group.committed()).toEqual(['t/0 5']);
  });

  it('expire after an older release has removed the members, and the node is upgraded again', () => {
    const group = withOldOffsets();
    group.log.delete(memberRecord('g', 'a', null).key);
    group.changeOwner();
    group.tidy('t', 'other');
    expect(group.committed()).toHaveLength(2);
    group.pass(7 * DAY_MS);
    group.tidy('t', 'other');
    expect(group.committed()).toEqual([]);
  });

  it('are kept by a release that ignores the fields of the consumer protocol', () => {
    const group = withOldOffsets();
    for (const [key, value] of group.log) {
      const record = readRecord({ key, value });
      if (record.kind === 'head') group.log.set(key, headRecord('g', { ...record.head, consumer: undefined }).value);
    }
    group.changeOwner();
    group.tidy('t', 'other');
    expect([group.state.get('g')?.state, group.committed()]).toEqual(['Empty', ['t/0 5', 'other/0 5']]);
  });
});

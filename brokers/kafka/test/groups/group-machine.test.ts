import { describe, expect, it } from 'vitest';
import { GroupScript, protocolsOf, subscription } from './group-script.ts';

/** Creates a group of two members in generation 2, with `a` as leader. */
function twoMemberGroup(): GroupScript {
  const group = new GroupScript();
  group.join('a');
  group.sync('a', { a: '01' });
  group.join('b');
  group.join('a', { memberId: 'a' });
  group.sync('b');
  group.sync('a', { a: '0', b: '1' });
  group.responses();
  return group;
}

describe('a rebalance', () => {
  it('brings all members into one generation, and sends each its assignment once the leader has synced', () => {
    const group = new GroupScript();
    group.join('a');
    expect(group.responses()).toEqual(['a: joined 1, range, leads a']);
    group.sync('a', { a: '01' });
    expect(group.responses()).toEqual(['a: gets 01']);
    group.join('b');
    group.beat('a');
    expect(group.responses()).toEqual(['a: REBALANCE_IN_PROGRESS']);
    group.join('a', { memberId: 'a' });
    expect(group.responses()).toEqual(['a: joined 2, range, leads a b', 'b: joined 2, range']);
    group.sync('b');
    expect(group.responses()).toEqual([]);
    group.sync('a', { a: '0', b: '1' });
    expect(group.responses()).toEqual(['a: gets 0', 'b: gets 1']);
  });

  it('of an empty group waits for more members, and extends the wait while they keep joining', () => {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    group.join('a');
    group.pass(400);
    group.join('b');
    group.pass(400);
    expect(group.responses()).toEqual([]);
    group.pass(200);
    expect(group.responses()).toEqual(['a: joined 1, range, leads a b', 'b: joined 1, range']);
  });

  it('continues without members that do not join in time', () => {
    const group = twoMemberGroup();
    group.join('c');
    for (let i = 0; i < 10; i++) {
      group.pass(3000);
      group.beat('a');
      group.beat('b');
    }
    expect(group.responses().at(-3)).toEqual('c: joined 3, range, leads c');
    group.beat('a');
    expect(group.responses()).toEqual(['a: UNKNOWN_MEMBER_ID']);
  });

  it('does not wait for a member longer than its session lasts', () => {
    const group = twoMemberGroup();
    group.join('a', { memberId: 'a' });
    group.pass(9999);
    expect(group.responses()).toEqual([]);
    group.pass(1);
    expect(group.responses()).toEqual(['a: joined 3, range, leads a']);
  });

  it('restarts when the leader dies before sending the assignments', () => {
    const group = twoMemberGroup();
    group.join('b', { memberId: 'b', protocols: protocolsOf('range', 'sticky') });
    group.join('a', { memberId: 'a' });
    group.sync('b');
    expect(group.responses()).toEqual(['a: joined 3, range, leads a b', 'b: joined 3, range']);
    group.pass(10_000);
    expect(group.responses()).toEqual(['b: REBALANCE_IN_PROGRESS']);
    group.join('b', { memberId: 'b' });
    expect(group.responses()).toEqual(['b: joined 4, range, leads b']);
  });

  it('removes a member that heartbeats but never syncs', () => {
    const group = twoMemberGroup();
    group.join('b', { memberId: 'b', protocols: protocolsOf('range', 'sticky') });
    group.join('a', { memberId: 'a' });
    group.sync('a', { a: '0', b: '1' });
    for (let i = 0; i < 10; i++) {
      group.pass(3000);
      group.beat('a');
      group.beat('b');
    }
    expect(group.responses().slice(-2)).toEqual(['a: REBALANCE_IN_PROGRESS', 'b: UNKNOWN_MEMBER_ID']);
  });

  it('is triggered by any rejoin of the leader, but by a follower only if its protocols changed', () => {
    const group = twoMemberGroup();
    group.join('b', { memberId: 'b' });
    expect(group.responses()).toEqual(['b: joined 2, range']);
    group.sync('b');
    expect(group.responses()).toEqual(['b: gets 1']);
    group.join('a', { memberId: 'a' });
    group.beat('b');
    expect(group.responses()).toEqual(['b: REBALANCE_IN_PROGRESS']);
  });

  it('fails if the assignments are too large to store at once', () => {
    // each character of the id takes three bytes, so bytes must be counted rather than characters
    for (const [bytes, expected] of [
      [940_000, 'gets'],
      [960_000, 'UNKNOWN_SERVER_ERROR'],
    ] as const) {
      const group = new GroupScript();
      const id = '€'.repeat(10_000);
      group.join(id);
      group.sync(id, { [id]: 'x'.repeat((bytes * 3) / 4) });
      expect(group.responses().at(-1)).toContain(`${id}: ${expected}`);
    }
  });

  it('completes when the member it waits for leaves', () => {
    const group = twoMemberGroup();
    group.join('a', { memberId: 'a' });
    group.leave('b');
    expect(group.responses()).toEqual(['b leaves: NONE', 'a: joined 3, range, leads a']);
  });
});

describe('a client that disconnects', () => {
  it('before its first response leaves no member behind', () => {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    const to = group.join('a');
    group.join('b');
    group.run({ type: 'hangUp', group: 'g', to });
    group.pass(1000);
    expect(group.responses()).toEqual(['b: joined 1, range, leads b']);
  });

  it('while waiting for the others starts its session timeout at that point', () => {
    const group = twoMemberGroup();
    const to = group.join('a', { memberId: 'a' });
    group.run({ type: 'hangUp', group: 'g', to });
    group.pass(5000);
    group.join('b', { memberId: 'b' });
    group.pass(4999);
    expect(group.responses()).toEqual([]);
    group.pass(1);
    expect(group.responses()).toEqual(['b: joined 3, range, leads b']);
  });
});

describe('protocols', () => {
  it('are chosen by vote among those that all members support', () => {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    group.join('a', { protocols: protocolsOf('range', 'sticky', 'rr') });
    group.join('b', { protocols: protocolsOf('sticky', 'rr') });
    group.join('c', { protocols: protocolsOf('rr', 'sticky') });
    group.join('d', { protocols: protocolsOf('range') });
    expect(group.responses()).toEqual(['d: INCONSISTENT_GROUP_PROTOCOL']);
    group.pass(1000);
    expect(group.responses()[0]).toEqual('a: joined 1, sticky, leads a b c');
  });

  it('of another type are refused while there are members, and accepted afterwards', () => {
    const group = new GroupScript();
    group.join('a');
    group.join('w', { protocolType: 'connect' });
    group.leave('a');
    group.join('w', { protocolType: 'connect' });
    expect(group.responses()).toEqual([
      'a: joined 1, range, leads a',
      'w: INCONSISTENT_GROUP_PROTOCOL',
      'a leaves: NONE',
      'w: joined 3, range, leads w',
    ]);
  });
});

describe('member ids', () => {
  it('are issued before the join to clients that support it, and are valid until the session timeout', () => {
    const group = new GroupScript();
    group.join('a', { requiresKnownMemberId: true });
    group.join('a', { requiresKnownMemberId: true, memberId: 'a' });
    group.join('b', { requiresKnownMemberId: true });
    group.pass(10_000);
    group.join('b', { requiresKnownMemberId: true, memberId: 'b' });
    expect(group.responses()).toEqual([
      ...['a: MEMBER_ID_REQUIRED', 'a: joined 1, range, leads a', 'b: MEMBER_ID_REQUIRED'],
      'b: UNKNOWN_MEMBER_ID',
    ]);
  });

  it('are refused when the group is full, and the first members to rejoin get the slots', () => {
    const group = new GroupScript({ groupMaxMembers: 2 });
    group.join('a');
    group.join('b');
    group.join('c');
    expect(group.responses()).toEqual(['a: joined 1, range, leads a']);
    group.join('a', { memberId: 'a' });
    expect(group.responses()).toEqual([
      'a: GROUP_MAX_SIZE_REACHED',
      'b: joined 2, range, leads b c',
      'c: joined 2, range',
    ]);
    group.join('d');
    expect(group.responses()).toEqual(['d: GROUP_MAX_SIZE_REACHED']);
  });
});

describe('a static member', () => {
  function staticMemberGroup(): GroupScript {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    group.join('a', { instanceId: 'A' });
    group.join('b', { instanceId: 'B' });
    group.pass(1000);
    group.sync('b');
    group.sync('a', { a: '0', b: '1' });
    group.responses();
    return group;
  }

  it('regains its assignment without a rebalance, and fences its previous member id', () => {
    const group = staticMemberGroup();
    group.join('b2', { instanceId: 'B' });
    group.sync('b2', {}, { instanceId: 'B' });
    group.beat('b', { instanceId: 'B' });
    group.beat('b');
    group.beat('a');
    expect(group.responses()).toEqual([
      ...['b2: joined 1, range', 'b2: gets 1', 'b: FENCED_INSTANCE_ID', 'b: UNKNOWN_MEMBER_ID', 'a: fine'],
    ]);
  });

  it('that was the leader is reported as leader after a restart only if it supports skipping the assignment', () => {
    const group = staticMemberGroup();
    group.join('a2', { instanceId: 'A' });
    group.join('a3', { instanceId: 'A', canSkipAssignment: true });
    expect(group.responses()).toEqual(['a2: joined 1, range', 'a3: joined 1, range, leads b a3, nothing to assign']);
  });

  it('that changes its subscription triggers a rebalance', () => {
    const group = staticMemberGroup();
    group.join('b2', { instanceId: 'B', protocols: [{ name: 'range', metadata: subscription('t', 'u') }] });
    group.beat('a');
    expect(group.responses()).toEqual(['a: REBALANCE_IN_PROGRESS']);
  });

  it('keeps its place in a rebalance it misses, until its session time-out', () => {
    const group = staticMemberGroup();
    group.join('a', { memberId: 'a', instanceId: 'A' });
    group.pass(9000);
    group.beat('b');
    group.pass(10_000);
    expect(group.responses()).toEqual(['b: REBALANCE_IN_PROGRESS', 'a: joined 2, range, leads a']);
  });
});

describe('committed offsets', () => {
  it('are accepted from members of the generation, or from anyone while the group is empty', () => {
    const group = twoMemberGroup();
    group.commit(1, { by: 'b' });
    group.commit(2);
    group.commit(3, { by: 'x' });
    group.join('b', { memberId: 'b', protocols: protocolsOf('range', 'sticky') });
    group.commit(4, { by: 'b' });
    group.join('a', { memberId: 'a' });
    expect(group.responses()).toEqual([
      ...['commit 1: NONE', 'commit 2: UNKNOWN_MEMBER_ID', 'commit 3: UNKNOWN_MEMBER_ID', 'commit 4: NONE'],
      ...['a: joined 3, range, leads a b', 'b: joined 3, range'],
    ]);
    group.commit(5, { by: 'b' });
    group.leave('a');
    group.leave('b');
    group.commit(6);
    expect(group.responses()).toEqual([
      ...['commit 5: REBALANCE_IN_PROGRESS', 'a leaves: NONE', 'b leaves: NONE', 'commit 6: NONE'],
    ]);
    expect(group.committed()).toEqual(['t/0 6']);
  });

  it('keep their metadata unchanged, up to its size limit', () => {
    const group = new GroupScript({ offsetMetadataMaxBytes: 5 });
    group.commit(1, { metadata: 'é"\u0000x' });
    group.commit(2, { metadata: 'longer' });
    expect(group.responses()).toEqual(['commit 1: NONE', 'commit 2: OFFSET_METADATA_TOO_LARGE']);
    group.changeOwner();
    expect(group.committed()).toEqual(['t/0 1 é"\u0000x']);
  });

  it('are retained for the retention period after the last member leaves, then deleted with the group', () => {
    const group = new GroupScript({ offsetsRetentionMs: 3_600_000 });
    group.join('a', { sessionTimeoutMs: 1_800_000 });
    group.sync('a');
    group.commit(1, { by: 'a' });
    group.pass(1_000_000);
    group.leave('a');
    group.commit(7, { group: 'simple' });
    group.pass(3_599_999);
    group.tidy('t');
    expect([group.committed(), group.committed('simple')]).toEqual([['t/0 1'], ['t/0 7']]);
    group.pass(1);
    for (let i = 0; i < 3; i++) group.tidy('t');
    expect([...group.log.keys()]).toEqual([]);
    expect([...group.state]).toEqual([]);
  });

  it('can be deleted without deleting a group that never had members, or extending the retention of the rest', () => {
    const group = new GroupScript({ offsetsRetentionMs: 5000 });
    group.commit(1, { topic: 't' });
    group.commit(2, { topic: 'u' });
    group.pass(4000);
    const positions = [{ topicId: 't', topic: 't', partition: 0 }];
    group.run({ type: 'deleteOffsets', group: 'g', positions, to: { answered() {}, failed() {} } });
    group.pass(1000);
    group.tidy('t', 'u');
    expect([group.committed(), group.state.get('g')?.phase]).toEqual([[], 'Empty']);
  });

  it('expire sooner if an old client sets a retention time', () => {
    const group = new GroupScript();
    group.commit(1, { retentionMs: 1000 });
    group.pass(1000);
    group.tidy('t');
    expect(group.committed()).toEqual([]);
  });

  it('of a deleted topic are removed once it has been missing for a full cleanup round', () => {
    const group = new GroupScript();
    group.commit(1, { topic: 't' });
    group.commit(2, { topic: 'u' });
    group.tidy('t');
    expect(group.committed()).toEqual(['t/0 1', 'u/0 2']);
    group.tidy('t');
    expect(group.committed()).toEqual(['t/0 1']);
  });

  it('of topics that an active group no longer reads expire after the retention period', () => {
    const group = new GroupScript({ offsetsRetentionMs: 5000 });
    group.join('a');
    group.sync('a');
    group.commit(1, { by: 'a', topic: 't' });
    group.commit(2, { by: 'a', topic: 'u' });
    group.pass(5000);
    group.tidy('t', 'u');
    expect(group.committed()).toEqual(['t/0 1']);
  });
});

describe('a new coordinator', () => {
  it('restores members and their assignments, and gives them a full session timeout', () => {
    const group = twoMemberGroup();
    group.pass(9000);
    group.changeOwner();
    group.pass(9000);
    group.beat('a');
    group.sync('b');
    expect(group.responses()).toEqual(['a: fine', 'b: gets 1']);
    group.pass(9999);
    group.beat('a');
    group.pass(1);
    group.beat('a');
    expect(group.responses()).toEqual(['a: fine', 'a: REBALANCE_IN_PROGRESS']);
  });

  it('does not restore a rebalance in progress, so its members rejoin', () => {
    const group = twoMemberGroup();
    group.join('b', { memberId: 'b', protocols: protocolsOf('range', 'sticky') });
    group.join('a', { memberId: 'a' });
    group.responses();
    group.changeOwner();
    group.sync('a', { a: '0', b: '1' });
    expect(group.responses()).toEqual(['a: ILLEGAL_GENERATION']);
  });

  it('restores a static member under its newest id, even if that was issued during a rebalance', () => {
    const group = new GroupScript();
    group.join('a', { instanceId: 'A' });
    group.sync('a', { a: '01' });
    group.join('b');
    group.pass(10_000);
    group.responses();
    // The process of member `a` was down for longer than its session timeout, and `b` has no assignment yet.
    group.join('a2', { instanceId: 'A' });
    group.join('b', { memberId: 'b' });
    group.changeOwner();
    group.beat('a2', { instanceId: 'A' });
    group.join('a2', { memberId: 'a2', instanceId: 'A' });
    expect(group.responses()).toEqual([
      ...[
        'b: joined 3, range, leads b a2',
        'a2: joined 3, range',
        'a2: ILLEGAL_GENERATION',
        'a2: joined 2, range, leads a2',
      ],
    ]);
  });

  it('returns all waiting requests to the host, which notifies them', () => {
    const group = twoMemberGroup();
    const joining = group.join('a', { memberId: 'a' });
    expect(group.machine.owed(group.state).map(({ to }) => to)).toEqual([joining]);
  });
});

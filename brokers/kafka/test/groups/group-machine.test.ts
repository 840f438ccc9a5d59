import { describe, expect, it } from 'vitest';
import { GroupScript, speaks, subscription } from './group-script.ts';

/** Two members, `a` leading, in generation 2. */
function pair(): GroupScript {
  const group = new GroupScript();
  group.join('a');
  group.sync('a', { a: '01' });
  group.join('b');
  group.join('a', { memberId: 'a' });
  group.sync('b');
  group.sync('a', { a: '0', b: '1' });
  group.heard();
  return group;
}

describe('a rebalance', () => {
  it('brings all members into one generation, and tells each its share when the leader has decided', () => {
    const group = new GroupScript();
    group.join('a');
    expect(group.heard()).toEqual(['a: joined 1, range, leads a']);
    group.sync('a', { a: '01' });
    expect(group.heard()).toEqual(['a: gets 01']);
    group.join('b');
    group.beat('a');
    expect(group.heard()).toEqual(['a: REBALANCE_IN_PROGRESS']);
    group.join('a', { memberId: 'a' });
    expect(group.heard()).toEqual(['a: joined 2, range, leads a b', 'b: joined 2, range']);
    group.sync('b');
    expect(group.heard()).toEqual([]);
    group.sync('a', { a: '0', b: '1' });
    expect(group.heard()).toEqual(['a: gets 0', 'b: gets 1']);
  });

  it('of an empty group waits for others, and again as long as more come', () => {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    group.join('a');
    group.pass(400);
    group.join('b');
    group.pass(400);
    expect(group.heard()).toEqual([]);
    group.pass(200);
    expect(group.heard()).toEqual(['a: joined 1, range, leads a b', 'b: joined 1, range']);
  });

  it('goes on without members that do not join in time', () => {
    const group = pair();
    group.join('c');
    for (let i = 0; i < 10; i++) {
      group.pass(3000);
      group.beat('a');
      group.beat('b');
    }
    expect(group.heard().at(-3)).toEqual('c: joined 3, range, leads c');
    group.beat('a');
    expect(group.heard()).toEqual(['a: UNKNOWN_MEMBER_ID']);
  });

  it('does not wait for a member longer than its session lasts', () => {
    const group = pair();
    group.join('a', { memberId: 'a' });
    group.pass(9999);
    expect(group.heard()).toEqual([]);
    group.pass(1);
    expect(group.heard()).toEqual(['a: joined 3, range, leads a']);
  });

  it('begins anew when the leader dies before it has decided', () => {
    const group = pair();
    group.join('b', { memberId: 'b', protocols: speaks('range', 'sticky') });
    group.join('a', { memberId: 'a' });
    group.sync('b');
    expect(group.heard()).toEqual(['a: joined 3, range, leads a b', 'b: joined 3, range']);
    group.pass(10_000);
    expect(group.heard()).toEqual(['b: REBALANCE_IN_PROGRESS']);
    group.join('b', { memberId: 'b' });
    expect(group.heard()).toEqual(['b: joined 4, range, leads b']);
  });

  it('leaves out a member that lives and never asks for its share', () => {
    const group = pair();
    group.join('b', { memberId: 'b', protocols: speaks('range', 'sticky') });
    group.join('a', { memberId: 'a' });
    group.sync('a', { a: '0', b: '1' });
    for (let i = 0; i < 10; i++) {
      group.pass(3000);
      group.beat('a');
      group.beat('b');
    }
    expect(group.heard().slice(-2)).toEqual(['a: REBALANCE_IN_PROGRESS', 'b: UNKNOWN_MEMBER_ID']);
  });

  it('is what a leader brings about by joining again, and a follower only with something new', () => {
    const group = pair();
    group.join('b', { memberId: 'b' });
    expect(group.heard()).toEqual(['b: joined 2, range']);
    group.sync('b');
    expect(group.heard()).toEqual(['b: gets 1']);
    group.join('a', { memberId: 'a' });
    group.beat('b');
    expect(group.heard()).toEqual(['b: REBALANCE_IN_PROGRESS']);
  });

  it('in which shares take more bytes than can be stored at once gives out none', () => {
    // fewer characters than that, but each of the ids takes three bytes
    for (const [bytes, told] of [
      [940_000, 'gets'],
      [960_000, 'UNKNOWN_SERVER_ERROR'],
    ] as const) {
      const group = new GroupScript();
      const id = '€'.repeat(10_000);
      group.join(id);
      group.sync(id, { [id]: 'x'.repeat((bytes * 3) / 4) });
      expect(group.heard().at(-1)).toContain(`${id}: ${told}`);
    }
  });

  it('ends when the one it waits for leaves', () => {
    const group = pair();
    group.join('a', { memberId: 'a' });
    group.leave('b');
    expect(group.heard()).toEqual(['b leaves: NONE', 'a: joined 3, range, leads a']);
  });
});

describe('a client that is gone', () => {
  it('before its first answer leaves no member behind', () => {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    const to = group.join('a');
    group.join('b');
    group.run({ type: 'hangUp', group: 'g', to });
    group.pass(1000);
    expect(group.heard()).toEqual(['b: joined 1, range, leads b']);
  });

  it('while it waits for the others has its session time-out from then on', () => {
    const group = pair();
    const to = group.join('a', { memberId: 'a' });
    group.run({ type: 'hangUp', group: 'g', to });
    group.pass(5000);
    group.join('b', { memberId: 'b' });
    group.pass(4999);
    expect(group.heard()).toEqual([]);
    group.pass(1);
    expect(group.heard()).toEqual(['b: joined 3, range, leads b']);
  });
});

describe('protocols', () => {
  it('are chosen by vote among those that all members speak', () => {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    group.join('a', { protocols: speaks('range', 'sticky', 'rr') });
    group.join('b', { protocols: speaks('sticky', 'rr') });
    group.join('c', { protocols: speaks('rr', 'sticky') });
    group.join('d', { protocols: speaks('range') });
    expect(group.heard()).toEqual(['d: INCONSISTENT_GROUP_PROTOCOL']);
    group.pass(1000);
    expect(group.heard()[0]).toEqual('a: joined 1, sticky, leads a b c');
  });

  it('of another type are refused while there are members, and welcome after that', () => {
    const group = new GroupScript();
    group.join('a');
    group.join('w', { protocolType: 'connect' });
    group.leave('a');
    group.join('w', { protocolType: 'connect' });
    expect(group.heard()).toEqual([
      'a: joined 1, range, leads a',
      'w: INCONSISTENT_GROUP_PROTOCOL',
      'a leaves: NONE',
      'w: joined 3, range, leads w',
    ]);
  });
});

describe('member ids', () => {
  it('are given out first to clients that can take them, and are good until the session time-out', () => {
    const group = new GroupScript();
    group.join('a', { takesIdFirst: true });
    group.join('a', { takesIdFirst: true, memberId: 'a' });
    group.join('b', { takesIdFirst: true });
    group.pass(10_000);
    group.join('b', { takesIdFirst: true, memberId: 'b' });
    expect(group.heard()).toEqual([
      ...['a: MEMBER_ID_REQUIRED', 'a: joined 1, range, leads a', 'b: MEMBER_ID_REQUIRED'],
      'b: UNKNOWN_MEMBER_ID',
    ]);
  });

  it('are refused when there is no room, and the places go to those who come back first', () => {
    const group = new GroupScript({ groupMaxMembers: 2 });
    group.join('a');
    group.join('b');
    group.join('c');
    expect(group.heard()).toEqual(['a: joined 1, range, leads a']);
    group.join('a', { memberId: 'a' });
    expect(group.heard()).toEqual(['a: GROUP_MAX_SIZE_REACHED', 'b: joined 2, range, leads b c', 'c: joined 2, range']);
    group.join('d');
    expect(group.heard()).toEqual(['d: GROUP_MAX_SIZE_REACHED']);
  });
});

describe('a static member', () => {
  function statics(): GroupScript {
    const group = new GroupScript({ groupInitialRebalanceDelayMs: 500 });
    group.join('a', { instanceId: 'A' });
    group.join('b', { instanceId: 'B' });
    group.pass(1000);
    group.sync('b');
    group.sync('a', { a: '0', b: '1' });
    group.heard();
    return group;
  }

  it('comes back to what it had without a rebalance, and fences the one it was', () => {
    const group = statics();
    group.join('b2', { instanceId: 'B' });
    group.sync('b2', {}, { instanceId: 'B' });
    group.beat('b', { instanceId: 'B' });
    group.beat('b');
    group.beat('a');
    expect(group.heard()).toEqual([
      ...['b2: joined 1, range', 'b2: gets 1', 'b: FENCED_INSTANCE_ID', 'b: UNKNOWN_MEMBER_ID', 'a: fine'],
    ]);
  });

  it('that led is told so only when it can skip the assignment', () => {
    const group = statics();
    group.join('a2', { instanceId: 'A' });
    group.join('a3', { instanceId: 'A', canSkipAssignment: true });
    expect(group.heard()).toEqual(['a2: joined 1, range', 'a3: joined 1, range, leads b a3, nothing to assign']);
  });

  it('that wants other topics now brings about a rebalance', () => {
    const group = statics();
    group.join('b2', { instanceId: 'B', protocols: [{ name: 'range', metadata: subscription('t', 'u') }] });
    group.beat('a');
    expect(group.heard()).toEqual(['a: REBALANCE_IN_PROGRESS']);
  });

  it('keeps its place in a rebalance it misses, until its session time-out', () => {
    const group = statics();
    group.join('a', { memberId: 'a', instanceId: 'A' });
    group.pass(9000);
    group.beat('b');
    group.pass(10_000);
    expect(group.heard()).toEqual(['b: REBALANCE_IN_PROGRESS', 'a: joined 2, range, leads a']);
  });
});

describe('committed offsets', () => {
  it('come from members of the generation, or from anybody while there are none', () => {
    const group = pair();
    group.commit(1, { by: 'b' });
    group.commit(2);
    group.commit(3, { by: 'x' });
    group.join('b', { memberId: 'b', protocols: speaks('range', 'sticky') });
    group.commit(4, { by: 'b' });
    group.join('a', { memberId: 'a' });
    expect(group.heard()).toEqual([
      ...['commit 1: NONE', 'commit 2: UNKNOWN_MEMBER_ID', 'commit 3: UNKNOWN_MEMBER_ID', 'commit 4: NONE'],
      ...['a: joined 3, range, leads a b', 'b: joined 3, range'],
    ]);
    group.commit(5, { by: 'b' });
    group.leave('a');
    group.leave('b');
    group.commit(6);
    expect(group.heard()).toEqual([
      ...['commit 5: REBALANCE_IN_PROGRESS', 'a leaves: NONE', 'b leaves: NONE', 'commit 6: NONE'],
    ]);
    expect(group.committed()).toEqual(['t/0 6']);
  });

  it('keep their text as it was, up to its limit', () => {
    const group = new GroupScript({ offsetMetadataMaxBytes: 5 });
    group.commit(1, { metadata: 'é"\u0000x' });
    group.commit(2, { metadata: 'longer' });
    expect(group.heard()).toEqual(['commit 1: NONE', 'commit 2: OFFSET_METADATA_TOO_LARGE']);
    group.changeOwner();
    expect(group.committed()).toEqual(['t/0 1 é"\u0000x']);
  });

  it('stay for the retention after the last member has left, and the group goes with them', () => {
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

  it('go sooner when an old client says so', () => {
    const group = new GroupScript();
    group.commit(1, { retentionMs: 1000 });
    group.pass(1000);
    group.tidy('t');
    expect(group.committed()).toEqual([]);
  });

  it('of a deleted topic go when it was missing for a whole round', () => {
    const group = new GroupScript();
    group.commit(1, { topic: 't' });
    group.commit(2, { topic: 'u' });
    group.tidy('t');
    expect(group.committed()).toEqual(['t/0 1', 'u/0 2']);
    group.tidy('t');
    expect(group.committed()).toEqual(['t/0 1']);
  });

  it('of topics that a living group reads no more go after the retention', () => {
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

describe('another owner', () => {
  it('knows members and their shares, and gives them a whole session time-out', () => {
    const group = pair();
    group.pass(9000);
    group.changeOwner();
    group.pass(9000);
    group.beat('a');
    group.sync('b');
    expect(group.heard()).toEqual(['a: fine', 'b: gets 1']);
    group.pass(9999);
    group.beat('a');
    group.pass(1);
    group.beat('a');
    expect(group.heard()).toEqual(['a: fine', 'a: REBALANCE_IN_PROGRESS']);
  });

  it('knows nothing of a rebalance that was going on: its members join anew', () => {
    const group = pair();
    group.join('b', { memberId: 'b', protocols: speaks('range', 'sticky') });
    group.join('a', { memberId: 'a' });
    group.heard();
    group.changeOwner();
    group.sync('a', { a: '0', b: '1' });
    expect(group.heard()).toEqual(['a: ILLEGAL_GENERATION']);
  });

  it('knows a static member under its newest id, also when that came in the middle of a rebalance', () => {
    const group = new GroupScript();
    group.join('a', { instanceId: 'A' });
    group.sync('a', { a: '01' });
    group.join('b');
    group.pass(10_000);
    group.heard();
    // its program was down for longer than its session, and b has not been given anything yet
    group.join('a2', { instanceId: 'A' });
    group.join('b', { memberId: 'b' });
    group.changeOwner();
    group.beat('a2', { instanceId: 'A' });
    group.join('a2', { memberId: 'a2', instanceId: 'A' });
    expect(group.heard()).toEqual([
      ...[
        'b: joined 3, range, leads b a2',
        'a2: joined 3, range',
        'a2: ILLEGAL_GENERATION',
        'a2: joined 2, range, leads a2',
      ],
    ]);
  });

  it('hands all who wait back to the host, which tells them', () => {
    const group = pair();
    const joining = group.join('a', { memberId: 'a' });
    expect(group.machine.owed(group.state).map(({ to }) => to)).toEqual([joining]);
  });
});

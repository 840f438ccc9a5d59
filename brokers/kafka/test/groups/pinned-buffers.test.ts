import { expect, it, onTestFinished, vi } from 'vitest';
import { Group } from '../../src/groups/members.ts';
import { CoreClient } from '../support/core-client.ts';
import { GroupScript, subscription } from './group-script.ts';

const JOIN_GROUP = 11;

it('the subscription of a member pins no larger buffer', async () => {
  const accepts = vi.spyOn(Group.prototype, 'accepts');
  onTestFinished(() => accepts.mockRestore());
  const metadata = subscription('t');
  await new CoreClient({ settings: { groupInitialRebalanceDelayMs: 0 } }).call(JOIN_GROUP, 0, {
    groupId: 'g',
    sessionTimeoutMs: 10_000,
    memberId: '',
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata }],
  });
  expect(accepts.mock.lastCall?.[1][0]?.metadata.buffer.byteLength).toBe(metadata.length);
});

it('the assignment of a member pins no larger buffer', () => {
  const group = new GroupScript();
  group.join('a');
  group.sync('a', { a: '01' });
  expect(group.state.get('g')?.members.get('a')?.assignment.buffer.byteLength).toBe(2);
});

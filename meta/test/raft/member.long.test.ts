import { afterEach, expect, it } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { put } from '../port-suite.ts';
import { chaos } from './chaos.ts';
import { LocalMembers } from './local-members.ts';

/** Elections can be slow on a busy machine. */
const TEST_TIMEOUT_MS = 300_000;

let local: LocalMembers | undefined;
afterEach(() => local?.close());

const voters = (status) => status.members.filter(({ isVoter }) => isVoter).map(({ id }) => id);

const waitForStatus = (client, predicate) => eventually(() => client.status(), predicate);

/** Waits for a leader other than `except` and returns its id. */
async function leader(except) {
  for (;;) {
    for (const { id, member } of local.members.values())
      if (id !== except && member?.status().role === 'leader') return id;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

it(
  'new members get a snapshot, and the second becomes a voter once the third has joined',
  async () => {
    local = new LocalMembers();
    const one = await local.start(1, [1]);
    for (let i = 0; i < 5; i++) await one.commit(put(`${i}`, `k/${i}`, 'x'.repeat(500_000)));
    const two = await local.start(2);
    await local.admit(one, 2);
    expect((await two.list({ prefix: 'k/' })).entries).toHaveLength(5);
    expect(voters(await one.status())).toEqual([1]);

    const three = await local.start(3);
    await local.admit(two, 3);
    await waitForStatus(three, (status) => voters(status).length === 3);
    await local.stop(1);
    expect(await three.commit(put('last', 'k/last', 'v', 0))).toMatchObject({ ok: true });
    expect((await two.get('k/last')).value).toHaveLength(1);

    // a member that is behind the start of the log also gets a snapshot
    const leaderId = await leader();
    const { log, member } = local.members.get(leaderId);
    log.cut(member.status().applied);
    const again = await local.restart(1);
    expect((await again.list({ prefix: 'k/' })).entries).toHaveLength(6);
    await again.commit(put('more', 'k/more', 'v', 0));
    await local.stop(1);
    expect((await (await local.restart(1)).list({ prefix: 'k/' })).entries).toHaveLength(7);
  },
  TEST_TIMEOUT_MS,
);

it(
  'a member, even the leader, is removed by updating its row',
  async () => {
    local = new LocalMembers();
    const clients = await Promise.all([1, 2, 3].map((id) => local.start(id, [1, 2, 3])));
    for (const [i, client] of clients.entries()) await local.admit(client, i + 1);
    const gone = await leader();
    const client = clients[gone % 3];
    const key = `member/${gone}`;
    const row = await client.get(key);
    const value = Buffer.from(Buffer.from(row.value).toString('latin1').replace('}', ',"isRemoved":true}'), 'latin1');
    await client.commit({ id: 'remove', guards: [{ key, revision: row.revision }], puts: [{ key, value }] });
    const status = await waitForStatus(
      client,
      ({ members, leader }) => members.length === 2 && leader !== gone && leader !== 0,
    );
    expect(voters(status)).not.toContain(gone);
    expect(await client.commit(put('on', 'k', 'v', 0))).toMatchObject({ ok: true });
  },
  TEST_TIMEOUT_MS,
);

it(
  'despite lost messages, cut links and restarts, each commit is applied at most once and reads are never stale',
  async () => {
    local = undefined;
    const { wrong, acknowledged } = await chaos({ seconds: 3, seed: 1 });
    expect(wrong).toEqual([]);
    expect(acknowledged).toBeGreaterThan(0);
  },
  TEST_TIMEOUT_MS,
);

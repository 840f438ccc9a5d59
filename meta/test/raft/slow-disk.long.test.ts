import { MessageChannel } from 'node:worker_threads';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, it } from 'vitest';
import { RaftClient } from '../../src/raft/client.ts';
import { MemberHost } from '../../src/raft/host.ts';
import { MemberDirectory } from '../../src/raft/member-directory.ts';
import { put } from '../port-suite.ts';
import { realNodes } from './real-nodes.ts';

const SLOW_MS = 300;
const { three } = realNodes();

it('a leader whose log writes have become slow hands over to another voter', async () => {
  const { nodes, metas } = await three();
  await metas[0].close();

  // the first member runs in this thread from now on, where its log can be slowed down
  const [{ dir, alone, host, port }] = nodes;
  const directory = new MemberDirectory(dir, alone);
  const openLog = directory.openLog.bind(directory);
  let isSlow = false;
  directory.openLog = async () => {
    const log = await openLog();
    const append = log.append.bind(log);
    log.append = (entries, hardState, mustSync) => {
      if (isSlow && mustSync) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SLOW_MS);
      append(entries, hardState, mustSync);
    };
    return log;
  };
  const warnings = [];
  const { port1, port2 } = new MessageChannel();
  const client = new RaftClient(port1, '1-slow', silentLogger);
  const member = await MemberHost.open({
    directory,
    listen: { host, port },
    address: `${host}:${port}`,
    session: '1-slow',
    port: port2,
    clock: systemClock,
    random: systemRandom,
    logger: { ...silentLogger, warn: (_, text) => warnings.push(text) },
  });
  let count = 0;
  const leaderAfterCommit = async () => {
    expect(await metas[1].commit(put(`${++count}`, 'k', 'v'))).toMatchObject({ ok: true });
    return (await metas[1].member.status()).leader;
  };
  try {
    // Commit ten times, so that the other members have measured enough of their own writes.
    while (count < 10) await leaderAfterCommit();
    await client.get('k');
    await metas[1].member.transfer(1);
    await expect.poll(leaderAfterCommit).toBe(1);
    isSlow = true;
    await expect.poll(leaderAfterCommit).toBeGreaterThan(1);
    expect(warnings).toContainEqual(expect.stringContaining('handing over leadership'));
  } finally {
    client.close();
    await member.close();
  }
});

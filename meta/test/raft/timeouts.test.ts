// Every wait for Meta needs a timeout, or it would keep a node from stopping.
import { MessageChannel } from 'node:worker_threads';
import { silentLogger } from '@robustmq/core';
import { expect, it } from 'vitest';
import { RaftClient } from '../../src/raft/client.ts';
import { Reads } from '../../src/raft/reads.ts';
import { MemberService } from '../../src/raft/service.ts';
import { put } from '../port-suite.ts';

it('a read times out if the entries up to its read index never arrive', async () => {
  let now = 0;
  const reads = new Reads('1-a', { monotonic: () => now }, 5);
  const read = reads.wait();
  reads.answered(reads.next('1/2'), 6);
  now += 10_000;
  reads.expire();
  await expect(read).rejects.toMatchObject({ code: 'META_UNAVAILABLE' });
});

it('a call times out with the reason if the member cannot be reopened', async () => {
  const { port1, port2 } = new MessageChannel();
  const service = new MemberService(port2, () => undefined);
  const client = new RaftClient(port1, '1-a', silentLogger);
  const commit = client.commit(put('a', 'k', 'v'));
  await new Promise((resolve) => port2.once('message', resolve));
  for (const now of [0, 11_000]) service.expireCalls(now, 'DISK_FULL');
  await expect(commit).rejects.toMatchObject({ outcome: 'unknown', message: expect.stringContaining('DISK_FULL') });
  client.close();
});

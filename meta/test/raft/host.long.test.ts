import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { StorageError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, it } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { RaftClient } from '../../src/raft/client.ts';
import { MemberHost } from '../../src/raft/host.ts';
import { MemberDirectory } from '../../src/raft/member-directory.ts';
import { put } from '../port-suite.ts';

it('a member reopens from its disk after a write failure: pending calls are answered and each commit is applied once', async () => {
  const data = await mkdtemp(join(tmpdir(), 'robust-host-'));
  const directory = new MemberDirectory(join(data, 'raft'), join(data, 'meta'));
  await mkdir(join(data, 'meta'));
  await directory.createCluster(
    { id: 1, disk: await directory.disk(systemRandom), seeds: {} },
    'a secret for one member',
  );
  const openLog = directory.openLog.bind(directory);
  let writes = 0;
  let failures = 0;
  directory.openLog = async () => {
    const log = await openLog();
    const append = log.append.bind(log);
    log.append = (...entries) => {
      // fail either before or after the write reaches the disk
      if (++writes % 20 === 0) {
        failures++;
        if (failures % 2 === 0) append(...entries);
        throw new StorageError('DISK_FULL', 'no space left');
      }
      append(...entries);
    };
    return log;
  };
  const { port1, port2 } = new MessageChannel();
  const client = new RaftClient(port1, '1-a', silentLogger);
  const port = await freePort();
  const host = await MemberHost.open({
    directory,
    listen: { host: '127.0.0.1', port },
    address: `127.0.0.1:${port}`,
    session: '1-a',
    port: port2,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  const { revision } = await client.list({ prefix: '' });
  const seen = [];
  const abort = new AbortController();
  const watching = (async () => {
    for await (const events of client.watch({ prefix: 'k/', from: revision, signal: abort.signal }))
      seen.push(...events);
  })();
  for (let i = 0; i < 100; i++) expect(await client.commit(put(`${i}`, `k/${i}`, 'v', 0))).toMatchObject({ ok: true });
  expect(failures).toBeGreaterThan(3);
  expect((await client.list({ prefix: 'k/' })).entries).toHaveLength(100);
  abort.abort();
  await watching;
  expect(seen.map(({ key }) => key)).toEqual(Array.from({ length: 100 }, (_, i) => `k/${i}`));
  client.close();
  await host.close();
  await rm(data, { recursive: true });
}, 300_000);

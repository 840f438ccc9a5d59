import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { StorageError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, it, onTestFinished, vi } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { RaftClient } from '../../src/raft/client.ts';
import { MemberHost } from '../../src/raft/host.ts';
import { MemberDirectory } from '../../src/raft/member-directory.ts';
import { put } from '../port-suite.ts';

async function soleMemberDirectory() {
  const data = await mkdtemp(join(tmpdir(), 'robust-host-'));
  onTestFinished(() => rm(data, { recursive: true }));
  const directory = new MemberDirectory(join(data, 'raft'), join(data, 'meta'));
  await mkdir(join(data, 'meta'));
  await directory.createCluster(
    { id: 1, disk: await directory.disk(systemRandom), seeds: {} },
    'a secret for one member',
  );
  return directory;
}

async function openHost(directory: MemberDirectory, port: MessagePort) {
  const listen = { host: '127.0.0.1', port: await freePort() };
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
  return await MemberHost.open({
    ...world,
    directory,
    listen,
    address: `127.0.0.1:${listen.port}`,
    session: '1-a',
    port,
  });
}

it('after a slow start, a member no longer reports that it is opening once it is open', async () => {
  const directory = await soleMemberDirectory();
  const { port2 } = new MessageChannel();
  const posted = vi.spyOn(port2, 'postMessage');
  const health = () => posted.mock.calls.flat(2).findLast((message) => message?.kind === 'health')?.detail;
  const openLog = directory.openLog.bind(directory);
  directory.openLog = () => vi.waitUntil(() => health() === 'opening', 60_000).then(() => openLog());
  const host = await openHost(directory, port2);
  onTestFinished(() => host.close());
  expect(health()).not.toBe('opening');
}, 120_000);

it('a member reopens from its disk after a write failure: pending calls are answered and each commit is applied once', async () => {
  const directory = await soleMemberDirectory();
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
  const host = await openHost(directory, port2);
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
}, 300_000);

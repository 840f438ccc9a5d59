import { mkdtemp, open, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemRandom } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AuditLog } from '../../../src/features/access/audit-log.ts';

test('the audit log has one line per change or refusal, and continues after its file is moved', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-audit-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const file = join(folder, 'audit.log');
  const world = { clock: new VirtualClock(), logger: silentLogger };
  const audit = new AuditLog(file, world);
  const settings = { anonymous: 'write', external: 'none', rules: [] };
  const access = new Access({ ...world, random: systemRandom, settings, audit: (event) => audit.record(event) });
  const alice = { name: 'anonymous', tenant: 'default', host: '10.0.0.7' };
  const orders = { type: 'topic', name: 'orders' };
  access.authorize(alice, 'read', orders);
  access.wouldAllow(alice, 'delete', orders);
  access.authorize(alice, 'create', orders);
  for (let i = 0; i < 1000; i++) access.authorize(alice, 'delete', orders);
  await audit.close();
  await rename(file, join(folder, 'audit.old'));
  await access.login({ protocol: 'mqtt', host: '10.0.0.7', clientId: 'c' });
  access.unnamed({ protocol: 'kafka', host: '10.0.0.7', certificate: 'meter-1' });
  access.authorize({ ...alice, role: 'admin', name: 'root' }, 'alter', { type: 'cluster', about: 'PUT users/bob' });
  await audit.close();
  const lines = async (name) =>
    (await readFile(join(folder, name), 'utf8'))
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
  const common = { user: 'anonymous', host: '10.0.0.7', resource: 'topic', name: 'orders' };
  expect(await lines('audit.old')).toEqual([
    { time: expect.any(String), event: 'create', allowed: true, ...common },
    { time: expect.any(String), event: 'delete', allowed: false, ...common },
  ]);
  expect(await lines('audit.log')).toMatchObject([
    { event: 'login', protocol: 'mqtt', clientId: 'c', allowed: true },
    { event: 'login', protocol: 'kafka', user: 'meter-1', allowed: true },
    { event: 'alter', user: 'root', about: 'PUT users/bob', allowed: true },
  ]);
});

test('a change waits until its line is synced, but only once for a disk that hangs', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-audit-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const handle = await open(folder);
  await handle.close();
  const [reached, disk] = [Promise.withResolvers(), Promise.withResolvers()];
  const sync = vi.spyOn(Object.getPrototypeOf(handle), 'datasync');
  onTestFinished(() => sync.mockRestore());
  const clock = new VirtualClock();
  const audit = new AuditLog(join(folder, 'audit.log'), { clock, logger: silentLogger });
  const change = () => {
    audit.record({ event: 'login', allowed: true });
    audit.record({ event: 'delete', allowed: true });
    return audit.synced();
  };
  await change();
  expect(sync).toHaveResolvedTimes(1);
  sync.mockImplementation(() => {
    reached.resolve();
    return disk.promise;
  });
  const waiting = change();
  await reached.promise;
  await clock.advance(2000);
  await Promise.all([waiting, change()]);
  expect(audit.warnings()).toMatchObject([{ code: 'AUDIT_FILE_FAILING' }]);
  disk.resolve();
  await audit.close();
  expect([audit.warnings(), sync.mock.calls.length]).toEqual([[], 3]);
});

import { expect, test } from 'vitest';
import { Writer } from '../../../../test/clients/mirror/writer.ts';
import { portOf } from '../../support/node-fixture.ts';
import { following, PASSWORD, startSite } from './site.ts';

test('a dry run shows what force then gives up, and copy-late fetches it', async () => {
  const source = await startSite();
  using writer = await Writer.open(portOf(source.node, 'kafka'));
  await writer.create('orders');
  const copy = await startSite(following(source));
  expect(await copy.run('mirror promote --source old --dry-run')).toContain('orders: ready');
  const transaction = await writer.begin('orders', 'sink');
  await transaction.send(['key']);
  await expect(copy.run('mirror promote --source old --dry-run')).rejects.toThrow(
    /orders: not ready.*open transaction.*producers that were active/s,
  );
  await expect(copy.run('pub orders one')).rejects.toThrow('TOPIC_MIRRORED');
  const shards = [{ shard: 0, from: 0, to: 1, records: 1 }];
  expect(JSON.parse(await copy.run('mirror verify --json'))).toMatchObject([{ topic: 'orders', shards }]);
  expect(await copy.http('POST', '/api/v1/mirror/topics/orders/verify')).toMatchObject({ topic: 'orders', shards });
  expect(await copy.run('mirror promote orders --force')).toMatch(/Given up.*aborted the open transaction/s);
  await transaction.end('commit');
  await expect.poll(() => copy.run('status')).toContain('mirror copy-late orders');
  expect(await copy.run('mirror copy-late orders')).toBe('Late records appended to orders: 1.\n');
  await expect.poll(() => copy.run('status')).not.toContain('MIRROR_FAILING');
});

test('topics that either side hides from its user keep a whole source from passing, and are not named', async () => {
  const source = await startSite();
  for (const name of ['orders', 'orders-secret']) await source.run(`pub ${name} one`);
  await source.addUser('mirror', 'all topic orders');
  const login = `sasl=${JSON.stringify({ mechanism: 'PLAIN', user: 'mirror', password: PASSWORD })}`;
  const copy = await startSite(following(source, login, 'groups=[]'));
  for (const verb of ['verify', 'promote'])
    await expect(copy.run(`mirror ${verb} --source old`)).rejects.toThrow('may hide topics');
  await copy.run('mirror verify orders');

  await copy.restart(following(source));
  await copy.addUser('operator', 'alter cluster', 'all topic orders');
  for (const path of ['verify', 'promote/check', 'promote']) {
    const shown = JSON.stringify(await copy.http('POST', `/api/v1/mirror/${path}`, { source: 'old' }, 'operator'));
    expect(shown).toContain('you lack the permission');
    expect(shown).not.toMatch(/secret|"equal"/);
  }
  await copy.run('mirror verify');
  await copy.http('POST', '/api/v1/mirror/promote', { source: 'old', force: true }, 'operator');
  await copy.run('pub orders two');
  await expect(copy.run('pub orders-secret two')).rejects.toThrow('TOPIC_MIRRORED');
});

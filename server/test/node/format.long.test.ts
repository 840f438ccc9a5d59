import { readFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { systemRandom } from '@robustmq/core';
import { ANNOUNCEMENT, nodeCodec, raiseFormat, readFormat } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { placeOf } from '../../src/node/place.ts';
import { withNodes } from '../support/engine-nodes.ts';
import { command, urlOf, withNode } from '../support/node-fixture.ts';

const POLL = { timeout: 30_000 };
/** What a node of format 1 writes into its row. */
const FORMAT_1 = { session: 's', features: ANNOUNCEMENT.features };

const put = (meta, key, value) => meta.commit({ id: systemRandom.uuid(), puts: [{ key, value }] });
const putNode = (meta, id, row) => put(meta, `node/${id}`, nodeCodec.encode(row));
const nodeRow = async (meta, id) => nodeCodec.decode((await meta.get(`node/${id}`)).value, 'node');
const formatFile = async (folder, data) => (await readFile(join(folder, data, 'FORMAT'), 'utf8')).trim();
const outdated = (node) => node.status().warnings.filter(({ code }) => code === 'NODE_OUTDATED');

/** A setting with which a start is refused at its last step. */
async function takenPort() {
  const port = await freePort();
  const server = createServer().listen(port, '127.0.0.1');
  onTestFinished(() => void server.close());
  return `brokers.kafka.port=${port}`;
}

describe('a single node', () => {
  test('raises the format at its first start that is not refused', () =>
    withNodes(undefined, async ({ start, folder }) => {
      await expect(start(1, await takenPort())).rejects.toMatchObject({ code: 'PORT_IN_USE' });
      expect(await formatFile(folder, '1')).toBe('robustmq data 1');
      const node = await start(1);
      expect(await formatFile(folder, '1')).toBe('robustmq data 2');
      expect([node.storage.placement.hasFormat(2), node.storage.placement.hasFormat(3)]).toEqual([true, false]);
      expect((await command(['status'], { node })).out).toMatch(/^format +2$/m);
      expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(/^robust_format\S* 2$/m);
    }));

  test('keeps its place when the format rises, so that it need not claim its stores after a crash', () =>
    withNodes(undefined, async ({ start, folder }) => {
      const place = () => placeOf({ config: { data: join(folder, '1') } });
      await expect(start(1, await takenPort())).rejects.toMatchObject({ code: 'PORT_IN_USE' });
      const before = await place();
      await start(1);
      expect([await formatFile(folder, '1'), await place()]).toEqual(['robustmq data 2', before]);
    }));

  test('passes the format on to a directory that is restored from its snapshot', () =>
    withNode({ sets: ['snapshots.dir=./snapshots'] }, async (node, cwd) => {
      expect(await command(['snapshot', 'create', 'one'], { node })).toMatchObject({ code: 0 });
      const restore = ['snapshot', 'restore', 'one', '--set', 'snapshots.dir=./snapshots', '--data', 'new'];
      expect(await command(restore, { cwd })).toMatchObject({ code: 0 });
      expect(await formatFile(cwd, 'new')).toBe('robustmq data 2');
    }));
});

describe('a cluster', () => {
  test('keeps its format while a node has not been upgraded, and names the node', () => {
    const meta = new MemoryMeta();
    return withNodes(meta, async ({ start, folder }) => {
      await putNode(meta, 9, { ...FORMAT_1, state: 'down' });
      await putNode(meta, 1_000_000, { ...FORMAT_1, state: 'down', isDisposable: true });
      const [one, two] = [await start(1), await start(2)];
      await expect.poll(() => one.status().format, POLL).toEqual({ current: 1, highest: 2, waitsFor: [9] });
      expect(one.storage.placement.hasFormat(2)).toBe(false);
      expect(outdated(one)).toMatchObject([{ where: 'node 9', detail: expect.stringContaining('cluster remove 9') }]);
      const { out } = await command(['cluster', 'status'], { node: one });
      expect(out).toContain('Format: 1, and 2 once node 9 has been upgraded.');

      await two.stop();
      await putNode(meta, 9, { session: 's', state: 'removed' });
      await expect.poll(() => formatFile(folder, '1'), POLL).toBe('robustmq data 2');
      expect([one.storage.placement.hasFormat(2), outdated(one)]).toEqual([true, []]);
      expect(await formatFile(folder, '2')).toBe('robustmq data 1');
      await start(2);
      expect(await formatFile(folder, '2')).toBe('robustmq data 2');
    });
  });

  test('keeps its format if the start of the last node is refused', () => {
    const meta = new MemoryMeta();
    return withNodes(meta, async ({ start }) => {
      await putNode(meta, 2, { ...FORMAT_1, state: 'down' });
      const one = await start(1);
      await expect(start(2, await takenPort())).rejects.toMatchObject({ code: 'PORT_IN_USE' });
      expect(await nodeRow(meta, 2)).toMatchObject({ format: 2, state: 'down' });
      expect(one.status().format).toMatchObject({ current: 1, waitsFor: [2] });
      await start(2);
      await expect.poll(() => readFormat(meta), POLL).toBe(2);
    });
  });

  test('keeps its format if a node goes back just before the commit that raises it', () => {
    const meta = new MemoryMeta();
    const commit = meta.commit.bind(meta);
    let hasGoneBack = false;
    meta.commit = async (mutation) => {
      if (!hasGoneBack && mutation.puts?.[0]?.key === 'cluster/format') {
        hasGoneBack = true;
        await putNode(meta, 9, { ...FORMAT_1, state: 'up' });
      }
      return commit(mutation);
    };
    return withNodes(meta, async ({ start }) => {
      await putNode(meta, 9, { session: 's', state: 'down', ...ANNOUNCEMENT });
      await start(1);
      expect([hasGoneBack, await readFormat(meta)]).toEqual([true, 1]);
    });
  });

  test('stops a node of format 1 that registers after the rise', () => {
    const meta = new MemoryMeta();
    return withNodes(meta, async ({ start }) => {
      const one = await start(1);
      await putNode(meta, 9, { ...FORMAT_1, state: 'up' });
      await expect.poll(() => nodeRow(meta, 9), POLL).toMatchObject({ session: '', state: 'down' });
      await expect.poll(() => outdated(one), POLL).toMatchObject([{ detail: expect.stringContaining('has format 2') }]);
    });
  });

  test('is not entered while a node that announces no format runs, but once that node is dead', () => {
    const meta = new MemoryMeta();
    return withNodes(meta, async ({ start }) => {
      await putNode(meta, 9, { session: 's', state: 'up', features: ['tables'] });
      const heartbeats = setInterval(() => put(meta, 'beat/9', Buffer.from('RM\x01B{"count":1,"at":0}')), 100);
      await expect(start(1).finally(() => clearInterval(heartbeats))).rejects.toMatchObject({
        code: 'NODE_OUTDATED',
        hint: expect.stringContaining('Stop all nodes'),
      });
      expect((await start(1)).status().format).toMatchObject({ current: 1, waitsFor: [9] });
    });
  });

  test('with a higher format is refused before the node writes to Meta', () => {
    const meta = new MemoryMeta();
    return withNodes(meta, async ({ start }) => {
      await raiseFormat({ meta, random: systemRandom }, 3);
      const before = await meta.list({ prefix: '' });
      await expect(start(1)).rejects.toMatchObject({ code: 'FORMAT_TOO_NEW' });
      expect(await meta.list({ prefix: '' })).toEqual(before);
    });
  });
});

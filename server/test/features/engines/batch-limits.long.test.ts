import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { MemoryStore } from '../../../../engines/key-value/test/memory-store.ts';
import { command, configIn, recordingLogger, withNode } from '../../support/node-fixture.ts';
import { stores } from '../../support/shared-key-value-engine.ts';

const ENGINE = join(import.meta.dirname, '../../support/shared-key-value-engine.ts');
const SETS = [`engines.db={ use: ${ENGINE}, path: limits }`, 'storage.maintenanceIntervalMs=100'];
const LIMIT = 'engine db takes batches of up to 4MiB';

test('a move, a tier or a rule warns of an engine that may not hold the batches of a topic', () => {
  const logger = recordingLogger();
  return withNode({ sets: SETS, world: { logger } }, async (node, folder) => {
    const { storage } = node;
    for (const [name, bytes] of Object.entries({ small: 10, large: 5e6, ruled: 10 })) {
      const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.alloc(bytes), headers: [] }]);
      await storage.shards(await storage.createTopic(name))[0].append([batch]);
    }
    const alter = async (line: string): Promise<string> => {
      const { code, out, error } = await command(`topic alter ${line}`.split(' '), { node });
      expect(code, error).toBe(0);
      return out + error;
    };
    const warned = () => node.status().warnings.flatMap(({ code, where }) => (code === 'BATCH_TOO_LARGE' ? where : []));
    expect(await alter('small --archive-to db')).not.toContain(LIMIT);
    expect(await alter('large --archive-to db --dry-run')).toContain(LIMIT);
    await storage.alterTopic('large', { maxMessageBytes: 1000 });
    expect(await alter('large --engine db')).toContain(LIMIT);
    await expect.poll(warned, { timeout: 30_000 }).toEqual(['large']);

    const rules = 'topics=[{ match: small, maxMessageBytes: 6MiB }, { match: ruled, archive: { to: db } }]';
    storage.setPolicy((await configIn(folder, [...SETS, rules])).policy);
    expect(logger.lines.filter((line) => line.includes(LIMIT))).toHaveLength(2);
    expect(warned().sort()).toEqual(['large', 'small']);
  });
});

test('retention trims split values in place while the store is full', () => {
  const store = new MemoryStore({ maxValueBytes: 8000 });
  const logger = recordingLogger();
  stores.set('split', store);
  return withNode(
    { sets: [SETS[1], `engines.split={ use: ${ENGINE}, path: split }`], world: { logger } },
    async (node) => {
      const write = (shard) =>
        shard.append([encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.alloc(20_000) }])]);
      const [shard] = node.storage.shards(await node.storage.createTopic('t', { overrides: { engine: 'split' } }));
      for (let i = 0; i < 4; i++) await write(shard);
      store.hasRoom = async () => false;
      await expect(write(shard)).rejects.toMatchObject({ code: 'DISK_FULL' });
      await node.storage.alterTopic('t', { retention: { bytes: 50_000 } });
      await expect.poll(async () => (await shard.offsets()).logStart, { timeout: 30_000 }).toBe(1);
      await node.storage.alterTopic('t', { retention: { bytes: 10_000 } });
      await expect.poll(async () => (await shard.offsets()).logStart, { timeout: 30_000 }).toBe(3);
      expect(logger.lines.join()).not.toMatch(/CORRUPT|damaged|upkeep/);
    },
  );
});

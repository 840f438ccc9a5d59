import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { type CommandResult, command, inFolder } from '../../../server/test/support/node-fixture.ts';
import { startMinio, startVersitygw } from '../../support/servers/s3-server.ts';
import { ARCHIVE_WAIT_OPTIONS, archivedLocations, archiveIn, fillArchive, lines, RECORDS } from './archived.ts';
import { type DedicatedStore, startAzureStore, startHdfsStore, startS3Store } from './direct-store.ts';
import { type EngineSettings, startIn } from './stress.ts';

interface Archived {
  readonly store: DedicatedStore;
  readonly cwd: string;
  archive(...words: string[]): Promise<CommandResult>;
}

/** Provides a real store that holds all records of a topic. The node that wrote them has stopped. */
function withArchive(
  startStore: () => Promise<DedicatedStore>,
  own: EngineSettings,
  run: (archived: Archived) => Promise<void>,
): Promise<void> {
  return inFolder(async (cwd) => {
    const store = await startStore();
    try {
      await fillArchive(cwd, { ...store.engine, ...own });
      await run({ store, cwd, archive: archiveIn(cwd) });
    } finally {
      await store.stop();
    }
  });
}

const sent = Array.from({ length: RECORDS }, (_, i) => `v${i}`).sort();

test.each([
  ['MinIO with the aws client', { client: 'aws' }, () => startS3Store(startMinio)],
  ['MinIO with the minio client', { client: 'minio' }, () => startS3Store(startMinio)],
  ['versitygw with the aws client', { client: 'aws' }, () => startS3Store(startVersitygw)],
  ['versitygw with the minio client', { client: 'minio' }, () => startS3Store(startVersitygw)],
  ['Azurite', {}, startAzureStore],
  ['HDFS', {}, () => startHdfsStore()],
] as const)(
  'on %s: with only the store left, every record can be read, verified and restored',
  { timeout: 120_000 },
  (_, own, startStore) =>
    withArchive(startStore, own, async ({ cwd, archive }) => {
      expect(lines(await archive('cat', 'audit')).sort()).toEqual(sent);
      const verified = await archive('verify');
      expect(verified).toMatchObject({ code: 0, out: expect.stringContaining('all are present') });
      expect(verified.out).toContain('No other objects are in the store');
      await rm(join(cwd, 'data'), { recursive: true });
      expect(await archive('restore', '--data', 'new', '--old-cluster-is-gone')).toMatchObject({ code: 0, error: '' });
      const node = await startIn(cwd, silentLogger, { data: 'new' });
      try {
        const read = await command(['sub', 'audit', '--from', 'start', '--no-follow'], { node });
        expect(lines(read).sort()).toEqual(sent);
        await command(['pub', 'audit', 'after', '--key', 'z'], { node });
        await vi.waitFor(
          async () => expect(lines(await archive('cat', 'audit'))).toContain('after'),
          ARCHIVE_WAIT_OPTIONS,
        );
      } finally {
        await node.stop();
      }
      expect(await archive('verify')).toMatchObject({ code: 0, out: expect.stringContaining('all are present') });
    }),
);

test.each([
  ['MinIO', startS3Store],
  ['Azurite', startAzureStore],
  ['HDFS', startHdfsStore],
] as const)(
  'on %s: changed and deleted objects are detected, and a restore leaves a gap for the deleted ones',
  { timeout: 120_000 },
  (_, startStore) =>
    withArchive(startStore, {}, async ({ store, cwd, archive }) => {
      const { cluster, places } = await archivedLocations(cwd);
      const [changed] = places;
      const gone = places.find(({ object }) => object !== changed?.object);
      if (changed === undefined || gone === undefined) throw new Error('there is only one object');
      const bytes = await store.read(cluster, changed.object);
      const middle = (changed.from ?? 0) + changed.at + Math.floor(changed.bytes / 2);
      await store.write(cluster, changed.object, bytes.with(middle, 0xff ^ (bytes[middle] ?? 0)));
      await store.delete(cluster, gone.object);
      const { code, out } = await archive('verify');
      expect(code).toBe(1);
      expect(out).toMatch(/CORRUPT/);
      expect(out).toMatch(/SEGMENT_LOST/);
      const refused = await archive('restore', '--data', 'new', '--old-cluster-is-gone');
      expect(refused).toMatchObject({ code: 1, out: expect.stringContaining(gone.object) });
      const restored = await archive('restore', '--data', 'new', '--old-cluster-is-gone', '--accept-loss', '--json');
      expect(restored.code).toBe(0);
      const { topics } = JSON.parse(restored.out);
      const segments = topics[0].shards.reduce((sum: number, shard: { segments: number }) => sum + shard.segments, 0);
      expect(segments).toBeLessThan(places.length);
    }),
);

import { describe, test } from 'vitest';
import { namesBelow } from '../../support/servers/hdfs-request.ts';
import { startHdfs } from '../../support/servers/hdfs-server.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { eventually } from '../../support/wait.ts';
import { hdfsSettings } from './hdfs-lake.ts';
import { killDuringStoreFaults } from './kills.ts';

const BUCKET = 'kills';

describe('a node killed while its store is failing loses and duplicates nothing', () => {
  test('on MinIO', async () => {
    const server = await startMinio();
    try {
      await server.createBucket(BUCKET);
      const { endpoint, accessKeyId, secretAccessKey } = server;
      const lake = { use: 's3', bucket: BUCKET, endpoint, accessKeyId, secretAccessKey };
      await killDuringStoreFaults(server, { ...lake, flushIntervalMs: 20, requestTimeoutMs: '1s', patienceMs: '2s' });
    } finally {
      await server.stop();
    }
  }, 900_000);

  test('on HDFS', async () => {
    const server = await startHdfs();
    try {
      await killDuringStoreFaults(server, hdfsSettings(server, { orphanGraceMs: '1s' }), async () => {
        // no incomplete files of earlier runs remain
        const lives = async (): Promise<string[]> =>
          (await namesBelow(server.nameNode, '/robust')).flatMap((name) => /\/tmp\/([^/]+)\//.exec(name)?.[1] ?? []);
        await eventually(lives, (left) => left.every((life) => life.startsWith('1-4-')));
      });
    } finally {
      await server.stop();
    }
  }, 900_000);
});

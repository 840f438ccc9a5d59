/** Three nodes write a table to MinIO, while the nodes and MinIO fail in turn. */
import { expect, onTestFinished, test } from 'vitest';
import { type S3Server, startMinio } from '../../support/servers/s3-server.ts';
import { startFaultProxy } from './fault-proxy.ts';
import { Load, TOPIC } from './load.ts';
import { READING_FILTERS, registerReadings } from './readings.ts';
import { DAY_MS, midnight } from './rows.ts';
import { Site } from './site.ts';

const SETS = [
  'engines.journal.use=journal',
  'defaults.engine=journal',
  'defaults.segment.bytes=200000',
  'tables.graceMs=3s',
];

test('readers return what a read_committed consumer reads', { timeout: 900_000 }, async () => {
  const minio = await startMinio();
  onTestFinished(() => minio.stop());
  await minio.createBucket('lake');
  const proxy = await startFaultProxy(minio);
  onTestFinished(() => proxy.close());
  const site = await Site.start({ isCluster: true, sets: SETS, s3: proxy.access });
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.error(site.nodes.log);
    await site.close();
  });
  const load = new Load(site, await registerReadings(site, TOPIC, 'AVRO', 1));
  await site.createTopic(TOPIC, { shards: 3, valueSchema: `${TOPIC}-value`, table: { to: 'lake', every: '1s' } });

  await load.during(async () => {
    // a manifest is written before the commit in Meta, and a metadata file after it
    await failWriter(site, load, 1, 'kill', (fault) => proxy.at(/\.avro$/, fault));
    await failWriter(site, load, 2, 'pause', (fault) => proxy.at(/\.avro$/, fault));
    load.write = await registerReadings(site, TOPIC, 'AVRO', 2);
    await failWriter(site, load, 3, 'kill', (fault) => proxy.at(/\.metadata\.json$/, fault));
    await failWriter(site, load, 1, 'pause', (fault) => proxy.at(/\.metadata\.json$/, fault));
    await failStore(site, load, minio);
  });

  // with one snapshot left, no sweep deletes a file under a slow reader
  await site.untilTable(TOPIC, ({ lag, snapshots, rows }) => lag === 0 && snapshots === 1 && rows >= load.committed);
  expect(await site.describe(TOPIC)).toMatchObject({ rows: load.committed, missed: 0, undecoded: 0 });
  await site.expectSameAsLog(TOPIC, load.committed, [
    ...READING_FILTERS,
    [['shard', '=', 1]],
    [
      ['shard', '=', 2],
      ['offset', '>=', 50],
      ['offset', '<', 100],
    ],
    [['timestamp', '<', new Date(midnight(1))]],
    [['timestamp', '>=', new Date(midnight(1) + DAY_MS / 2)]],
  ]);
});

/** Makes the node the table's writer, fails it, and brings it back once another node has advanced the table. */
async function failWriter(
  site: Site,
  load: Load,
  id: number,
  fault: 'kill' | 'pause',
  when: (fault: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const { nodes } = site;
  [site.asked] = nodes.others(id);
  await nodes.move(TOPIC, 0, id);
  await nodes.move(TOPIC, 1, site.asked);
  await load.reachesTable();
  await when(() => nodes.node(id)[fault]());
  await load.reachesTable();
  if (fault === 'kill') await nodes.start(id);
  else nodes.node(id).resume();
  await nodes.allUp();
}

async function failStore(site: Site, load: Load, minio: S3Server): Promise<void> {
  await load.reachesTable();
  await minio.kill();
  await site.untilTable(TOPIC, ({ problem }) => problem !== undefined);
  await load.advances();
  expect((await site.describe(TOPIC)).lag).toBeGreaterThan(0);
  await minio.start();
  await load.reachesTable();
  await site.untilTable(TOPIC, ({ problem }) => problem === undefined);
}

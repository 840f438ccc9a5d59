import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { ENGINE_CONTEXT_DEFAULTS } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, describe, expect, test } from 'vitest';
import { batch } from '../../objects/test/batches.ts';
import { Bucket } from '../../objects/test/support/bucket.ts';
import engineS3 from '../src/index.ts';
import { AwsRules } from './support/aws-rules.ts';
import { HttpStore } from './support/http-store.ts';
import { settingsOf } from './support/settings.ts';

const cleanups = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close();
});

/** Sets up an engine instance on a bucket that follows S3's documentation strictly. */
async function world(client, rules, overrides = {}, bucketOptions = {}) {
  const bucket = new Bucket({ clock: systemClock, random: systemRandom, ...bucketOptions });
  const http = await HttpStore.start({ bucket, interfere: rules.interfere });
  cleanups.push(() => http.close());
  const health = [];
  const warnings = [];
  const ctx = {
    ...ENGINE_CONTEXT_DEFAULTS,
    instance: 'cold',
    node: 1,
    dir: '/nowhere',
    config: settingsOf({
      endpoint: http.endpoint,
      client,
      accessKeyId: 'key',
      secretAccessKey: 'secret',
      partBytes: 5 * 1024 * 1024,
      ...overrides,
    }),
    clock: systemClock,
    random: systemRandom,
    logger: { ...silentLogger, warn: (_, message) => warnings.push(message) },
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    health: (report) => health.push(report),
    usage: () => {},
    signal: new AbortController().signal,
  };
  const open = async () => {
    const engine = await engineS3.open(ctx);
    cleanups.push(() => engine.close());
    return engine;
  };
  return { bucket, http, ctx, open, health, warnings };
}

/** Writes one segment directly, and archives another with a multipart upload. */
async function writeAndArchive(engine) {
  const writer = await engine.create('written', { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) });
  await writer.append([batch({ base: 0 })], { base: 0 });
  await writer.seal();
  await archive(engine, 'archived');
}

async function archive(engine, id) {
  const batches = Array.from({ length: 6 }, (_, base) => batch({ base, payloadBytes: 1024 * 1024 }));
  const range = { base: 0, end: batches.length, epoch: 1, state: new Uint8Array(0), uid: id };
  await engine.ingest(
    id,
    range,
    (async function* () {
      yield* batches;
    })(),
  );
}

function tag(team) {
  return `<Tag><Key>team</Key><Value>${team}</Value></Tag>`;
}

async function firstReadBytes(engine, id) {
  const reader = await engine.openReader(id);
  try {
    return (await reader.read(0, { maxBytes: 1 })).bytes.length;
  } finally {
    await reader.close();
  }
}

describe.each(['aws', 'minio'])('On a bucket that behaves as S3 documents, the %s client', (client) => {
  test('works when Object Lock requires checksums, unannounced part checksums are refused, and missing objects are hidden', async () => {
    const { open, health } = await world(client, new AwsRules({ isLocked: true }), {}, { hidesMissing: true });
    const engine = await open();
    await writeAndArchive(engine);
    expect(await firstReadBytes(engine, 'archived')).toBeGreaterThan(0);
    expect(health.at(-1)?.status ?? 'ok').toBe('ok');
  });

  test.each([
    ['ARCHIVE', 'STANDARD'],
    ['OUTPOSTS', 'OUTPOSTS'],
    [undefined, undefined],
  ])('names the storage class %s for sealed segments, and %s for all other objects', async (storageClass, other) => {
    const { open, http } = await world(client, new AwsRules(), storageClass && { storageClass });
    await writeAndArchive(await open());
    const created = http.requests.filter(({ headers }) => headers['x-amz-meta-uid'] !== undefined);
    const classes = created.map(({ key, headers }) => `${key.includes('/seg/')} ${headers['x-amz-storage-class']}`);
    expect(new Set(classes)).toEqual(new Set([`true ${storageClass}`, `false ${other}`]));
  });

  test('warns of a rule that expires any of its objects', async () => {
    const days = '<Expiration><Days>30</Days></Expiration>';
    const rule = (filter, action = days, status = 'Enabled') =>
      `<Rule><ID>old</ID><Status>${status}</Status><Filter>${filter}</Filter>${action}</Rule>`;
    for (const [lifecycle, isWarned] of [
      [undefined, false],
      [rule(''), true],
      [rule('<Prefix>rob</Prefix>', '<Expiration><Date>2040-01-01T00:00:00Z</Date></Expiration>'), true],
      [rule('<Prefix>robust/snapshots/</Prefix>'), true],
      [rule('<Prefix>robust/tables/orders/</Prefix>'), true],
      [rule('<ObjectSizeLessThan>100</ObjectSizeLessThan>'), true],
      [rule(`<And><Prefix>robust/</Prefix>${tag('data')}</And>`), true],
      [rule(tag('web')), false],
      [rule('<Prefix>robust/logs/</Prefix>'), false],
      [rule('', days, 'Disabled'), false],
      [rule('', '<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>'), false],
      [rule('', '<Transition><Days>30</Days><StorageClass>STANDARD_IA</StorageClass></Transition>'), false],
    ]) {
      const settings = { prefix: 'robust/', tags: { team: 'data' } };
      const { open, health, ctx } = await world(client, new AwsRules({ lifecycle }), settings);
      const engine = await open();
      await engine.tableFiles('orders').put('orders/file', Buffer.from('x'));
      await engine.maintain({ requestBudget: 10, signal: ctx.signal });
      expect(health.at(-1)?.warnings, lifecycle).toEqual(isWarned ? [expect.stringContaining('"old"')] : undefined);
    }
  });

  test.each([
    ['<Delete/>', '<Age>30</Age>', true],
    ['<Delete></Delete>', '<CreatedBefore>2030-01-01</CreatedBefore><IsLive>true</IsLive>', true],
    ['<Delete/>', '<Age>30</Age><MatchesPrefix>logs/</MatchesPrefix><MatchesPrefix>rob</MatchesPrefix>', true],
    ['<Delete/>', '<Age>30</Age><MatchesPrefix><Prefix>logs/</Prefix><Prefix>rob</Prefix></MatchesPrefix>', true],
    ['<Delete/>', '<Age>30</Age><MatchesPrefix>logs/</MatchesPrefix>', false],
    ['<Delete/>', '<Age>30</Age><IsLive>false</IsLive>', false],
    ['<Delete/>', '<NumberOfNewerVersions>2</NumberOfNewerVersions>', false],
    ['<Delete/>', '<DaysSinceNoncurrentTime>1</DaysSinceNoncurrentTime>', false],
    ['<SetStorageClass>NEARLINE</SetStorageClass>', '<Age>30</Age>', false],
    ['<AbortIncompleteMultipartUpload/>', '<Age>7</Age>', false],
  ])("Google's rule with %s and %s is warned of: %s", async (action, condition, isWarned) => {
    const lifecycle = `<Rule><Action>${action}</Action><Condition>${condition}</Condition></Rule>`;
    const { open, health, ctx } = await world(client, new AwsRules({ lifecycle }), { prefix: 'robust/' });
    await (await open()).maintain({ requestBudget: 10, signal: ctx.signal });
    expect(health.at(-1)?.warnings).toEqual(isWarned ? [expect.stringContaining('"#1"')] : undefined);
  });

  test('reports objects archived by a lifecycle rule, still starts, and reads them once restored', async () => {
    const rules = new AwsRules();
    const { open, bucket, health } = await world(client, rules);
    const first = await open();
    await writeAndArchive(first);
    await first.close();
    for (const key of bucket.objects.keys()) rules.frozen.add(key);
    const engine = await open();
    await expect(firstReadBytes(engine, 'archived')).rejects.toMatchObject({
      code: 'STORE_MISCONFIGURED',
      hint: expect.stringContaining('restore-object'),
    });
    await archive(engine, 'another');
    expect(health.at(-1)?.status ?? 'ok').toBe('ok');
    rules.frozen.clear();
    expect(await firstReadBytes(engine, 'archived')).toBeGreaterThan(0);
  });

  test('warns when a versioned bucket never expires old versions', async () => {
    const rule = (prefix, { filter = '', keep = '' } = {}) =>
      `<Rule><Filter><And><Prefix>${prefix}</Prefix>${filter}</And></Filter><Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>${keep}</NoncurrentVersionExpiration></Rule>`;
    const google = (condition) => ({
      keepsVersions: true,
      lifecycle: `<Rule><Action><Delete/></Action><Condition>${condition}</Condition></Rule>`,
    });
    const versioned = (more) => ({ keepsVersions: true, lifecycle: rule('', more) });
    for (const [options, isWarned] of [
      [{}, false],
      [{ hasVersionIdOnPut: true }, false],
      [{ keepsVersions: true }, true],
      [{ keepsVersions: 'recently' }, true],
      [{ keepsVersions: true, lifecycle: rule('another/') }, true],
      [{ keepsVersions: true, lifecycle: rule('') }, false],
      [{ keepsVersions: true, lifecycle: rule('robust/') }, false],
      [versioned({ keep: '<NewerNoncurrentVersions>3</NewerNoncurrentVersions>' }), true],
      [versioned({ filter: '<ObjectSizeGreaterThan>1024</ObjectSizeGreaterThan>' }), true],
      [versioned({ filter: tag('web') }), true],
      [versioned({ filter: tag('data') }), false],
      [google('<DaysSinceNoncurrentTime>1</DaysSinceNoncurrentTime>'), false],
      [google('<NumberOfNewerVersions>1</NumberOfNewerVersions>'), true],
    ]) {
      const settings = { prefix: 'robust/', tags: { team: 'data' } };
      const { open, warnings } = await world(client, new AwsRules(options), settings);
      await open();
      expect(warnings, JSON.stringify(options)).toHaveLength(isWarned ? 1 : 0);
    }
  });

  test.each(['', 'prod'])("recommends a rule for the cluster's folder alone if the prefix is %j", async (prefix) => {
    const { open, warnings, bucket } = await world(client, new AwsRules({ keepsVersions: true }), { prefix });
    await open();
    const [marker] = bucket.objects.keys();
    expect(warnings).toEqual([expect.stringContaining(`rule for the prefix ${marker.replace(/medium$/, '')} with`)]);
  });

  test('needs exactly the permissions of the policy in the README', async () => {
    const readme = await readFile(new URL('../README.md', import.meta.url), 'utf8');
    const policy = JSON.parse(/```json\n(\{\n {2}"Version".*?)```/s.exec(readme)[1]);
    const rules = new AwsRules({ isMissing: true, keepsVersions: true });
    const { open, ctx } = await world(client, rules, {
      createBucket: true,
      serverSideEncryption: 'aws:kms',
      tags: { team: 'data' },
    });
    const engine = await open();
    await writeAndArchive(engine);
    // a failed ingest aborts its upload
    const broken = (async function* () {
      for (let base = 0; base < 6; base++) yield batch({ base, payloadBytes: 1024 * 1024 });
      await sleep(100);
      throw new Error('the source has failed');
    })();
    const range = { base: 0, end: 6, epoch: 1, state: new Uint8Array(0), uid: 'broken' };
    await expect(engine.ingest('broken', range, broken)).rejects.toThrow();
    const archived = await engineS3.openArchive(ctx);
    cleanups.push(() => archived.close());
    await archived.manifests({ limit: 1 });
    expect([...rules.actions].sort()).toEqual(policy.Statement.flatMap(({ Action }) => Action).sort());
  });
});

test("the README's lifecycle rule covers only one folder, and removes its delete markers", async () => {
  const readme = await readFile(new URL('../README.md', import.meta.url), 'utf8');
  expect(JSON.parse(/^\{ "ID".*/m.exec(readme)[0])).toMatchObject({
    Filter: { Prefix: expect.stringMatching(/.\/$/) },
    Expiration: { ExpiredObjectDeleteMarker: true },
  });
});

import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ListObjectsV2Command, S3Client } from '@aws-sdk/client-s3';
import { describe, expect, test, vi } from 'vitest';
import { archiveAmounts, orphanFiles, orphanUploads } from '../../../bench/storage/archive/leaks.ts';
import { command, inFolder } from '../../../server/test/support/node-fixture.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { type S3Moment, type S3Proxy, s3Proxy } from '../../support/servers/s3-proxy.ts';
import type { S3Kind, S3Request } from '../../support/servers/s3-request.ts';
import { type NativeS3Server, startMinio } from '../../support/servers/s3-server.ts';
import { LargeRecords } from './large-records.ts';
import type { EngineSettings } from './stress.ts';

const MiB = 1024 * 1024;
/** Size of the first segment. It is uploaded in concurrent parts of 16, 16 and 8 MiB. */
const SEGMENT_BYTES = 40 * MiB;
/** The remainder goes into a second segment. */
const BYTES = 42 * MiB;
const SEGMENTS = 2;
/** Number of parts of the first segment. */
const PARTS = 3;
const TOPIC = 'large';
const BUCKET = 'multipart';
const POLL_OPTIONS = { timeout: 60_000, interval: 100 };

/** Nothing is old enough to be archived until the test changes the setting. */
const configFor = (lake: EngineSettings): string => `
engines: { lake: ${JSON.stringify(lake)} }
topics:
  - { match: ${TOPIC}, archive: { to: lake, after: 1h, keepLocal: 0 }, segment: { bytes: ${SEGMENT_BYTES} } }
storage: { maintenanceIntervalMs: 100, manifestIntervalMs: 500, deleteGraceMs: 100 }
`;

describe.concurrent('A multipart upload that is interrupted', () => {
  test('by a kill and restart of MinIO during a part continues', async () => {
    await withArchive({ patienceMs: '5m' }, async (fixture) => {
      await fixture.archiveUntil('PART', 'half', PARTS);
      await fixture.minio.kill();
      await fixture.minio.start();
      await fixture.expectFullyArchived();
      expect(fixture.proxy.count()).toMatchObject({ 'MULTIPART-BEGIN': 1 });
    });
  }, 180_000);

  test('by a MinIO outage longer than patienceMs is replaced by a new upload', async () => {
    await withArchive({ patienceMs: 0 }, async (fixture) => {
      await fixture.archiveUntil('PART', 'half', PARTS);
      await fixture.minio.kill();
      await vi.waitFor(
        async () => expect(await fixture.status()).toMatchObject({ failed: { to: 'lake' } }),
        POLL_OPTIONS,
      );
      expect(await fixture.parts()).not.toEqual([]);
      await fixture.minio.start();
      await fixture.expectFullyArchived();
      expect(fixture.proxy.count()['MULTIPART-BEGIN']).toBeGreaterThan(1);
    });
  }, 180_000);

  test('by a lost reply to its completion request counts as complete', async () => {
    await withArchive({}, async (fixture) => {
      const lost = fixture.proxy.rule({ kind: 'MULTIPART-END', fault: { how: 'lose-reply' } });
      await fixture.archiveUntil('MULTIPART-END', 'asked', 1);
      fixture.release();
      await fixture.expectFullyArchived();
      expect(lost()).toBe(1);
      expect(fixture.proxy.count()).toMatchObject({ 'MULTIPART-BEGIN': 1, 'MULTIPART-END': 2 });
    });
  }, 180_000);

  test('by a kill -9 of the node during a part is replaced by a new upload after the restart', async () => {
    await withArchive({}, async (fixture) => {
      await fixture.archiveUntil('PART', 'half', PARTS);
      await fixture.node.kill();
      expect(await fixture.parts()).not.toEqual([]);
      await fixture.start();
      await fixture.expectFullyArchived();
      expect(fixture.proxy.count()['MULTIPART-BEGIN']).toBeGreaterThan(1);
    });
  }, 180_000);
});

/** Provides a node whose topic has two segments on the local disk, and a MinIO to archive them to. */
async function withArchive(own: EngineSettings, run: (fixture: UploadFixture) => Promise<void>): Promise<void> {
  await inFolder(async (cwd) => {
    const dir = join(cwd, 'minio');
    await mkdir(dir);
    const minio = await startMinio({ dir });
    const hold = new RequestHold();
    const proxy = await s3Proxy(minio, { pause: (what, moment) => hold.pause(what, moment) });
    const { accessKeyId, secretAccessKey } = minio;
    const lake = { use: 's3', bucket: BUCKET, endpoint: proxy.endpoint, accessKeyId, secretAccessKey };
    await writeFile(
      join(cwd, 'robust.yaml'),
      configFor({ ...lake, requestTimeoutMs: '1m', orphanGraceMs: '1s', ...own }),
    );
    const fixture = new UploadFixture(cwd, minio, proxy, hold);
    try {
      await minio.createBucket(BUCKET);
      await fixture.start();
      await fixture.fill();
      await run(fixture);
    } finally {
      await fixture.node.kill();
      await proxy.close();
      await minio.stop();
    }
  });
}

class UploadFixture {
  node: ServerProcess;
  readonly minio: NativeS3Server;
  readonly proxy: S3Proxy;
  readonly #cwd: string;
  readonly #hold: RequestHold;
  readonly #records = new LargeRecords(TOPIC);

  constructor(cwd: string, minio: NativeS3Server, proxy: S3Proxy, hold: RequestHold) {
    this.#cwd = cwd;
    this.minio = minio;
    this.proxy = proxy;
    this.#hold = hold;
    this.node = this.#spawn();
  }

  async start(): Promise<void> {
    if (!this.node.running) this.node = this.#spawn();
    await this.node.ready();
  }

  async fill(): Promise<void> {
    await this.#records.write(this.node.ports.kafka, BYTES);
  }

  /**
   * Makes all segments due for archiving. Returns when the proxy holds the `nth` request of type `kind` at the stage
   * `moment`, and MinIO has stored a part.
   */
  async archiveUntil(kind: S3Kind, moment: S3Moment, nth: number): Promise<void> {
    const isHeld = this.#hold.at(kind, moment, nth);
    const altered = await command(['topic', 'alter', TOPIC, '--archive-after', '1ms', '--admin', this.#admin]);
    expect(altered).toMatchObject({ code: 0 });
    await vi.waitFor(() => expect(isHeld()).toBe(true), POLL_OPTIONS);
    await vi.waitFor(async () => expect(await this.parts()).not.toEqual([]), POLL_OPTIONS);
  }

  release(): void {
    this.#hold.release();
  }

  /** The parts of incomplete uploads. */
  parts(): Promise<string[]> {
    return orphanUploads(join(this.#cwd, 'minio'));
  }

  /** The output of `archive status` for the topic. */
  async status(): Promise<object | undefined> {
    const { out } = await command(['archive', 'status', TOPIC, '--skip-check', '--json', '--admin', this.#admin]);
    return (JSON.parse(out) as { readonly shards: readonly object[] }).shards[0];
  }

  /**
   * Asserts that everything gets archived automatically and exactly once, with no leftovers in the store or on the
   * local disk.
   */
  async expectFullyArchived(): Promise<void> {
    await vi.waitFor(async () => {
      const segments = await this.#segments();
      for (const { instance, state } of segments) expect([instance, state]).toEqual(['lake', 'SEALED']);
      expect(segments).toHaveLength(SEGMENTS);
    }, POLL_OPTIONS);
    expect(await this.status()).not.toHaveProperty('failed');
    const { admin, kafka } = this.node.ports;
    expect(await archiveAmounts(admin)).toMatchObject({ waiting: 0, copies: 0 });
    const local = join(this.#cwd, 'data/engines/local/segments');
    await vi.waitFor(async () => expect(await orphanFiles(admin, local)).toEqual([]), POLL_OPTIONS);
    expect(await readdir(local)).toEqual([]);
    await vi.waitFor(async () => expect(await this.parts()).toEqual([]), POLL_OPTIONS);
    await this.#records.check(kafka);
    // each attempt uses its own object name
    expect(await objectsIn(this.minio)).toHaveLength(SEGMENTS);
    expect(await this.parts()).toEqual([]);
  }

  async #segments(): Promise<{ readonly instance: string; readonly state: string }[]> {
    const { out } = await command(['topic', 'describe', TOPIC, '--json', '--admin', this.#admin]);
    interface Described {
      readonly shards: readonly { readonly segments: readonly { instance: string; state: string }[] }[];
    }
    return (JSON.parse(out) as Described).shards.flatMap(({ segments }) => segments);
  }

  get #admin(): string {
    return `http://127.0.0.1:${this.node.ports.admin}`;
  }

  #spawn(): ServerProcess {
    const cwd = this.#cwd;
    return new ServerProcess({ data: join(cwd, 'data'), config: join(cwd, 'robust.yaml'), cwd });
  }
}

/** The objects that contain segments. */
async function objectsIn({ endpoint, region, accessKeyId, secretAccessKey }: NativeS3Server): Promise<string[]> {
  const credentials = { accessKeyId, secretAccessKey };
  const client = new S3Client({ endpoint, region, forcePathStyle: true, credentials });
  try {
    const { Contents = [] } = await client.send(new ListObjectsV2Command({ Bucket: BUCKET }));
    return Contents.flatMap(({ Key = '' }) => (Key.includes('/seg/') ? Key : []));
  } finally {
    client.destroy();
  }
}

/** Holds one request at the proxy. */
class RequestHold {
  #target: { readonly kind: S3Kind; readonly moment: S3Moment; left: number } | undefined;
  #isHeld = false;
  release = (): void => {};

  /**
   * Arranges to hold the `nth` request of type `kind` when it reaches the stage `moment`.
   * @returns a function that reports whether the request is being held
   */
  at(kind: S3Kind, moment: S3Moment, nth: number): () => boolean {
    this.#target = { kind, moment, left: nth };
    return () => this.#isHeld;
  }

  pause({ kind }: S3Request, moment: S3Moment): Promise<void> | undefined {
    const waited = this.#target;
    if (waited === undefined || kind !== waited.kind || moment !== waited.moment || --waited.left > 0) return undefined;
    this.#target = undefined;
    this.#isHeld = true;
    return new Promise((resolve) => {
      this.release = resolve;
    });
  }
}

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { command, inFolder } from '../../../server/test/support/node-fixture.ts';
import { expectFailure, expectSubcommandsFail, runArchiveProcess, SUBCOMMANDS } from './archive-verbs.ts';
import { archivedLocations, archiveIn, configureArchive, fillArchive } from './archived.ts';
import { readyz, whileRunning } from './bad-store.ts';
import { type DedicatedStore, startS3Store } from './direct-store.ts';
import { HTML, s3ErrorBody, withFixedResponse, xml } from './s3-responses.ts';
import { type EngineSettings, Log } from './stress.ts';

/** Short timeouts, because only the error messages are tested. */
const SHORT_TIMEOUTS = { requestTimeoutMs: '3s', patienceMs: '500ms' };
const ANOTHER_CLUSTER = '11111111-1111-4111-8111-111111111111';

let store: DedicatedStore;
let cwd: string;
beforeAll(async () => {
  // isolate the test from any ambient AWS configuration
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  for (const name of ['AWS_SHARED_CREDENTIALS_FILE', 'AWS_CONFIG_FILE']) vi.stubEnv(name, '/nowhere');
  store = await startS3Store();
  cwd = await mkdtemp(join(tmpdir(), 'robust-archive-'));
  await fillArchive(cwd, store.engine);
}, 120_000);
afterAll(async () => {
  vi.unstubAllEnvs();
  await store?.stop();
  await rm(cwd, { recursive: true, force: true });
});

interface Row {
  /** Overrides of the working store settings. */
  readonly settings?: EngineSettings;
  /** The response to every request. */
  readonly answer?: Parameters<typeof withFixedResponse>[0];
  readonly words?: readonly string[];
  readonly code: string;
  readonly hint: RegExp;
}

const ROWS: readonly (Row & { readonly what: string })[] = [
  {
    what: 'where nothing listens',
    settings: { endpoint: 'http://127.0.0.1:9' },
    code: 'STORE_UNAVAILABLE',
    hint: /Check the endpoint setting/,
  },
  {
    what: 'whose name does not resolve',
    settings: { endpoint: 'http://no-such-host.invalid' },
    code: 'STORE_UNAVAILABLE',
    hint: /Check the endpoint setting/,
  },
  { what: 'that does not answer', answer: () => {}, code: 'STORE_UNAVAILABLE', hint: /raise requestTimeoutMs/ },
  {
    what: 'that throttles requests',
    answer: xml(503, s3ErrorBody('SlowDown')),
    code: 'STORE_UNAVAILABLE',
    hint: /throttling requests/,
  },
  {
    what: 'in another region',
    settings: { region: 'eu-north-1' },
    code: 'STORE_MISCONFIGURED',
    hint: /correct the region setting/,
  },
  {
    what: 'that does not know the access key',
    settings: { accessKeyId: 'nobody' },
    code: 'STORE_DENIED',
    hint: /accessKeyId/,
  },
  {
    what: 'that rejects the secret key',
    settings: { secretAccessKey: 'wrong-secret' },
    code: 'STORE_DENIED',
    hint: /secretAccessKey/,
  },
  {
    what: 'for which there are no credentials',
    settings: { accessKeyId: undefined, secretAccessKey: undefined },
    code: 'STORE_DENIED',
    hint: /AWS_ACCESS_KEY_ID/,
  },
  {
    what: 'where this user may not read',
    answer: xml(403, s3ErrorBody('AccessDenied')),
    code: 'STORE_DENIED',
    hint: /s3:GetObject.*s3:ListBucket/,
  },
  {
    what: 'whose clock differs from ours',
    answer: xml(403, s3ErrorBody('RequestTimeTooSkewed')),
    code: 'STORE_DENIED',
    hint: /synchronise/,
  },
  {
    what: 'for which the credentials have expired',
    answer: xml(400, s3ErrorBody('ExpiredToken')),
    code: 'STORE_DENIED',
    hint: /Renew the credentials/,
  },
  {
    what: 'without the bucket',
    settings: { bucket: 'no-such-bucket' },
    code: 'STORE_MISCONFIGURED',
    hint: /Create the bucket .*createBucket/,
  },
  {
    what: 'that is not an S3 store',
    answer: xml(200, HTML),
    code: 'STORE_UNAVAILABLE',
    hint: /endpoint setting names an S3 store/,
  },
  {
    what: 'with nothing of ours under the prefix',
    settings: { prefix: 'elsewhere/' },
    code: 'INVALID_ARGUMENT',
    hint: /Correct endpoint, bucket and prefix/,
  },
  {
    what: 'with the archive of another cluster only',
    words: ['--cluster', ANOTHER_CLUSTER],
    code: 'ARCHIVE_EMPTY',
    hint: /bucket, prefix and --cluster/,
  },
];

describe('Every archive subcommand reports the error with a hint and exits, on a store', () => {
  let folder: string;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'robust-archive-'));
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  test.each(ROWS)('$what', async ({ settings = {}, answer, words = [], code, hint }) => {
    const run = async (overrides: EngineSettings): Promise<void> => {
      await expectSubcommandsFail(folder, { ...store.engine, ...SHORT_TIMEOUTS, ...overrides }, { code, hint, words });
    };
    if (answer === undefined) await run(settings);
    else await withFixedResponse(answer, (endpoint) => run({ endpoint }));
  });

  test('and leaves nothing behind: a restore into the same directory succeeds', async () => {
    await configureArchive(folder, store.engine);
    const restore = await archiveIn(folder)('restore', '--old-cluster-is-gone', '--data', 'new');
    expect(restore).toMatchObject({ code: 0, error: '' });
  });
});

describe('On a store where someone has', () => {
  /** Changes an object while `run` runs, and restores it afterwards. */
  async function withChangedObject(
    object: string,
    change: (before: Buffer) => Uint8Array | undefined,
    run: () => Promise<void>,
  ): Promise<void> {
    const { cluster } = await archivedLocations(cwd);
    const before = await store.read(cluster, object);
    const after = change(before);
    if (after === undefined) await store.delete(cluster, object);
    else await store.write(cluster, object, after);
    try {
      await run();
    } finally {
      await store.write(cluster, object, before);
    }
  }

  const flipped = (bytes: Buffer): Uint8Array => bytes.with(bytes.length >> 1, 1 ^ (bytes[bytes.length >> 1] ?? 0));
  const halved = (bytes: Buffer): Uint8Array => bytes.subarray(0, bytes.length >> 1);
  const gone = (): undefined => undefined;

  test.each([
    ['deleted a segment', gone, 'SEGMENT_LOST', /The object was deleted externally: restore it/],
    ['cut a segment short', halved, 'CORRUPT', /The object was modified externally: restore it/],
    ['changed one bit of a segment', flipped, 'CORRUPT', /Restore the original object/],
  ] as const)('%s, verify and cat report it with a hint', async (_, change, code, hint) => {
    const { places } = await archivedLocations(cwd);
    await withChangedObject(places[0]?.object ?? '', change, async () => {
      const verified = await runArchiveProcess(cwd, ['verify']);
      expectFailure(verified, code, hint);
      expect(verified.out).toMatch(new RegExp(`^audit +\\d+ .*${code}`, 'm'));
      const { wrong } = JSON.parse((await archiveIn(cwd)('verify', '--json')).out);
      expect(wrong[0]).toMatchObject({ topic: 'audit', code, hint: expect.stringMatching(hint) });
      expectFailure(await runArchiveProcess(cwd, ['cat', 'audit']), code, hint);
    });
    expect(await archiveIn(cwd)('verify')).toMatchObject({ code: 0, error: '' });
  });

  test.each([
    ['cut the newest manifest short', halved],
    ['changed one bit of the newest manifest', flipped],
    ['emptied the newest manifest', () => new Uint8Array(0)],
  ])('%s, every subcommand reports it and suggests an older manifest', async (_, change) => {
    const archive = archiveIn(cwd);
    const numbers = (await archive('ls', '--manifests')).out.trim().split('\n');
    const [older, newest] = numbers.slice(-2);
    await withChangedObject(`manifest/${newest?.padStart(16, '0')}`, change, async () => {
      for (const verb of SUBCOMMANDS)
        expectFailure(await archive(...verb), 'CORRUPT', /Select an older manifest with --manifest/);
      expect(await archive('ls', '--manifest', older ?? '')).toMatchObject({ code: 0 });
    });
    expect(await archive('ls')).toMatchObject({ code: 0 });
  });

  test('deleted a manifest, selecting it fails with a hint on how to list the available ones', async () => {
    expectFailure(
      await runArchiveProcess(cwd, ['ls', '--manifest', '99999']),
      'IO_ERROR',
      /List the manifests with archive ls --manifests/,
    );
  });
});

describe('An archiving node reports the same error in its log, on /readyz and in archive status, on a store', () => {
  test.each([
    ['where nothing listens', { endpoint: 'http://127.0.0.1:9' }, /STORE_UNAVAILABLE/, /Check the endpoint setting/],
    ['that rejects the secret key', { secretAccessKey: 'wrong-secret' }, /STORE_DENIED/, /secretAccessKey/],
  ] as const)('%s', (_, overrides, code, hint) =>
    inFolder(async (folder) => {
      await configureArchive(folder, { ...store.engine, ...SHORT_TIMEOUTS, ...overrides });
      const log = new Log();
      await whileRunning(
        folder,
        async (node) => {
          await command(['pub', 'audit', 'a'], { node });
          const reports = async (): Promise<readonly string[]> => {
            const { code: exit, out } = await command(['archive', 'status', 'audit'], { node });
            expect(exit).toBe(0);
            return [out, await readyz(node), log.text];
          };
          await vi.waitFor(
            async () => {
              for (const text of await reports()) {
                expect(text).toMatch(code);
                expect(text).toMatch(hint);
              }
            },
            { timeout: 30_000, interval: 200 },
          );
        },
        log,
      );
    }),
  );
});

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { inFolder, urlOf } from '../../../server/test/support/node-fixture.ts';
import { type SecureHdfs, startSecureHdfs } from '../../support/servers/secure-hdfs.ts';
import { expectStartsWithoutStore } from './bad-store.ts';
import { hdfsSettings } from './hdfs-lake.ts';
import { Producer } from './producer.ts';
import { configFor, type EngineSettings, Log, shardOf, startIn } from './stress.ts';

const SPNEGO = join(import.meta.dirname, '../../../engines/hdfs/examples/spnego.mjs');

let hdfs: SecureHdfs;
beforeAll(async () => {
  hdfs = await startSecureHdfs();
  // create the directory as an operator would
  hdfs.become('nn');
  await hdfs.ask('PUT', '/robust?op=MKDIRS');
  await hdfs.ask('PUT', '/robust?op=SETOWNER&owner=robust');
  hdfs.become('robust');
}, 200_000);
afterAll(() => hdfs?.stop());

const lake = (own: EngineSettings): EngineSettings =>
  hdfsSettings(hdfs.server, { user: undefined, caFile: hdfs.caFile, patienceMs: '600ms', ...own });

/**
 * Starts and stops the same node once for each entry of `runs`. Records acknowledged in one run must be present in all
 * later runs.
 */
async function runInSequence(
  ...runs: readonly (readonly [EngineSettings, (life: NodeRun) => Promise<void>])[]
): Promise<void> {
  await inFolder(async (cwd) => {
    const before: Producer[] = [];
    for (const [settings, run] of runs) {
      await writeFile(join(cwd, 'robust.yaml'), configFor(settings));
      const log = new Log();
      const node = await startIn(cwd, log);
      try {
        // one shard per run, because a producer checks the whole content of its shard
        const names = ['live', 'old'] as const;
        for (const [i, producer] of before.entries()) await producer.check(await shardOf(node, names[i] ?? 'live'));
        const producer = new Producer(await shardOf(node, names[before.length] ?? 'live'), `life-${before.length}`);
        const says = async (what: RegExp): Promise<void> => {
          await vi.waitFor(async () => expect(await (await fetch(`${urlOf(node)}/readyz`)).text()).toMatch(what), {
            timeout: 30_000,
          });
          await vi.waitFor(() => expect(log.text).toMatch(what), { timeout: 20_000 });
        };
        await vi.waitFor(() => expect(producer.acknowledged.size).toBeGreaterThan(20), { timeout: 60_000 });
        await run({ producer, says });
        await producer.finish();
        before.push(producer);
      } finally {
        await node.stop();
      }
    }
  });
}

interface NodeRun {
  readonly producer: Producer;
  says(what: RegExp): Promise<void>;
}

test('TLS: a certificate from an untrusted authority is reported, and data written over TLS is readable once it is trusted', async () => {
  const delegationToken = await hdfs.token();
  await expectStartsWithoutStore(
    { good: lake({ delegationToken }), bad: lake({ delegationToken, caFile: undefined }) },
    /STORE_DENIED.*certificate/s,
    /caFile/,
  );
});

test('delegation token: cancelling it while a node runs is reported, and after a restart with a new token nothing acknowledged is lost', async () => {
  const [first, second] = [await hdfs.token(), await hdfs.token()];
  await runInSequence(
    [
      lake({ delegationToken: first, path: '/robust/token' }),
      async ({ says }) => {
        await hdfs.cancel(first);
        await says(/STORE_DENIED.*can't be found in cache.*delegationToken/s);
      },
    ],
    [lake({ delegationToken: second, path: '/robust/token' }), async () => {}],
  );
});

test("SPNEGO: the example module writes and reads with a ticket per request, as its keytab's user", async () => {
  await runInSequence(
    [lake({ authorize: SPNEGO, path: '/robust/spnego' }), async () => {}],
    [lake({ authorize: SPNEGO, path: '/robust/spnego' }), async () => {}],
  );
  expect(await hdfs.ask('GET', '/robust/spnego?op=GETFILESTATUS')).toMatchObject({ FileStatus: { owner: 'robust' } });
});

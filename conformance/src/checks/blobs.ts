import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { type BlobStore, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { type Check, type EngineTrial, NotClaimed, workshopOf } from '../check.ts';
import { withScratch } from '../faults/scratch.ts';
import { all, assertBytes, assertListed, binary, call, callForEach, OVER_ONE_PAGE } from '../stores/calls.ts';

type Files = Omit<BlobStore, 'close'>;

const LARGE_BYTES = 3 * 1024 * 1024;
const RACED_BYTES = 128 * 1024;
const KEPT_BYTES = 300;

export const blobChecks: readonly Check[] = [
  {
    id: 'SHARD-310',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: 'store, replace, list and delete whole files that no instance touches, if it has `openBlobs`',
    why: 'Snapshots are stored there, and are read only when the cluster is already lost.',
    async run(trial) {
      const workshop = workshopOf(trial.harness);
      const meta = new MemoryMeta();
      const config = workshop.configOn(meta);
      const root = newFolder();
      await withBlobs(trial, config, (files) => exercise(files, root, 'openBlobs()'));
      await withScratch(async (dir) => {
        const { instance, unlock } = await workshop.open({ dir, meta, config });
        await instance.close().finally(unlock);
      });
      await withBlobs(trial, config, (files) => assertKept(files, root, 'openBlobs()'));
    },
  },
  {
    id: 'SHARD-311',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: 'store, replace, list and delete whole files in one folder that survives a crash, if it has `tableFiles`',
    why: 'An Iceberg table is unreadable if one of the files that its metadata names is missing or partial.',
    async run(trial) {
      const root = newFolder();
      await exercise(tableFilesOf(trial, 'table'), root, 'tableFiles()');
      await trial.harness.reopen({ crash: trial.harness.canCrash });
      // the id only says who pays for the requests
      await assertKept(tableFilesOf(trial, ''), root, 'tableFiles()');
    },
  },
  {
    id: 'SHARD-312',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: 'list a folder of more than a thousand files, if it has `openBlobs`',
    why: 'Pruning deletes the data of every snapshot whose manifest is missing from the listing.',
    timeoutMs: 120_000,
    isLong: true,
    run: (trial) =>
      withBlobs(trial, workshopOf(trial.harness).configOn(new MemoryMeta()), async (files) => {
        const root = newFolder();
        const names = Array.from({ length: OVER_ONE_PAGE }, (_, i) => `file-${i}`);
        await callForEach(names, (name) => files.put(root + name, binary(1)));
        assertListed(await files.list(root), names, 'openBlobs().list()');
        await callForEach(names, (name) => files.delete(root + name));
      }),
  },
];

function newFolder(): string {
  return `check-${systemRandom.uuid()}/`;
}

async function withBlobs(
  { definition }: EngineTrial,
  config: unknown,
  use: (files: Files) => Promise<void>,
): Promise<void> {
  const { signal } = new AbortController();
  const ctx = { config, clock: systemClock, random: systemRandom, logger: silentLogger, signal };
  const files = await call('openBlobs()', () => definition.openBlobs?.(ctx));
  if (files === undefined) throw new NotClaimed('it has no `openBlobs`');
  await use(files).finally(() => files.close());
}

function tableFilesOf({ definition, engine }: EngineTrial, usageId: string): Files {
  // a node uses `tableFiles` only together with `tableLocation`
  if (definition.tableLocation === undefined || engine.tableFiles === undefined)
    throw new NotClaimed('it stores no tables');
  return engine.tableFiles(usageId);
}

/** Leaves only the file `a/kept`. */
async function exercise(files: Files, root: string, owner: string): Promise<void> {
  const put = (name: string, bytes: Buffer): Promise<void> =>
    call(`${owner}.put()`, () => files.put(root + name, bytes));
  const get: Files['get'] = (name, maxBytes) =>
    call(`${owner}.get() of "${name}"`, () => files.get(root + name, maxBytes));
  const list: Files['list'] = (folder) => call(`${owner}.list()`, () => files.list(folder));

  assertBytes(await get('missing', 10), undefined, `${owner}.get() returned bytes for a missing file`);
  assertListed(await list(root), [], `${owner}.list() of a missing folder`);
  for (const size of [LARGE_BYTES, 0, KEPT_BYTES]) {
    await put('a/kept', binary(size));
    assertBytes(await get('a/kept', LARGE_BYTES), binary(size), `${owner}.get() did not return the last put()`);
  }
  // callers detect an oversized file by getting at least as many bytes as they allowed
  assert.ok(
    ((await get('a/kept', 10))?.length ?? 0) >= 10,
    `${owner}.get() returned less than maxBytes of a larger file`,
  );

  const others = ['a/k', 'a/b/1', 'a/b/2', 'a/b.json', 'ab'];
  await callForEach(others, (name) => put(name, Buffer.alloc(RACED_BYTES)));
  assertListed(await list(root), ['a', 'ab'], `${owner}.list()`);
  assertListed(await list(`${root}a/`), ['kept', 'k', 'b', 'b.json'], `${owner}.list()`);
  assert.ok((await list('')).includes(root.slice(0, -1)), `${owner}.list() of "" left out a folder`);

  for (let fill = 1; fill <= 4; fill++) {
    const read = async (): Promise<void> => {
      for (let i = 0; i < 3; i++, await setImmediate()) {
        const found = await get('ab', RACED_BYTES);
        assertBytes(
          found,
          Buffer.alloc(RACED_BYTES, found?.[0] === fill ? fill : fill - 1),
          `${owner}.put() is not atomic`,
        );
      }
    };
    await all([put('ab', Buffer.alloc(RACED_BYTES, fill)), read()]);
  }

  for (const name of [...others, 'ab', 'missing']) {
    await call(`${owner}.delete() of "${name}"`, () => files.delete(root + name));
    assertBytes(await get(name, 10), undefined, `${owner}.delete() left the file`);
  }
  assertListed(await list(`${root}a/b/`), [], `${owner}.list(), after delete(),`);
}

async function assertKept(files: Files, root: string, owner: string): Promise<void> {
  assertBytes(await files.get(`${root}a/kept`, KEPT_BYTES), binary(KEPT_BYTES), `${owner} lost a file in a restart`);
  assertBytes(await files.get(`${root}ab`, 10), undefined, `${owner} has a deleted file again after a restart`);
  await files.delete(`${root}a/kept`);
}

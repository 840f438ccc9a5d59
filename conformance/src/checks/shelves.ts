import assert from 'node:assert/strict';
import {
  type ArchivePlace,
  type ArchiveReader,
  type ArchiveShelf,
  headerDigest,
  type ShelvedSegment,
  type StorageEngine,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { openArchive } from '@robustmq/core/internal/archive';
import { MemoryMeta } from '@robustmq/core/testing';
import { bodyOf, logOf, readAll } from '../batches.ts';
import { type Check, type EngineFactory, type EngineTrial, NotClaimed, workshopOf } from '../check.ts';
import { assertHolds, refused } from '../expect.ts';
import { withScratch } from '../faults/scratch.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { chunks, fill, open, singleRecordBatches, storeSegment } from './segments.ts';

const BASE = 100;
const BATCHES = 40;
const EPOCH = 3;
const LARGE_MANIFEST_BYTES = 3 * 1024 * 1024;

export const shelfChecks: readonly Check[] = [
  {
    id: 'SHARD-292',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: 'make shelved segments readable from the store alone, if it has a `shelf`',
    why: 'An archive is read when everything else is gone. A location that depends on a row in Meta, a cache or the original process is useless then.',
    run: (trial) =>
      withShelf(trial, async (fixture) => {
        const segments = await fixture.alive(async (engine, shelf) => {
          const made = await writeShelvedSegments(trial, engine, shelf);
          await refused(shelf.place('never'), ['SEGMENT_UNKNOWN', 'SEGMENT_LOST']);
          if (trial.definition.capabilities.append) {
            await fill(await open(engine, { id: 'open' }), 2);
            await refused(shelf.place('open'), 'SEGMENT_NOT_SEALED');
          }
          return made;
        });
        await fixture.read(async (archive) => {
          for (const segment of segments) await assertShelved(archive, segment);
          const objectNames = new Set<string>();
          for await (const { name, bytes, putAt } of archive.objects()) {
            objectNames.add(name);
            assert.ok(
              bytes > 0 && putAt > 0,
              `object ${name} has size ${bytes} and putAt ${putAt}; both must be positive`,
            );
          }
          for (const { id, place } of segments)
            assert.ok(
              objectNames.has(archive.objectOf(place)),
              `the object that holds ${id} is missing from the archive's listing`,
            );
        });
        // a restarted instance returns the same archive locations
        await fixture.alive(async (_, shelf) => {
          for (const { id, place } of segments)
            assert.deepEqual(await asJson(shelf.place(id)), place, `the place of ${id} after a restart`);
        });
      }),
  },
  {
    id: 'SHARD-293',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: 'store manifests intact, list them in numeric order and accept a repeated put, if it has a `shelf`',
    why: 'A restore trusts the newest manifest. If it is partial, or was changed by a retry, the segments that only it lists are lost.',
    run: (trial) =>
      withShelf(trial, async (fixture) => {
        const large = Buffer.alloc(LARGE_MANIFEST_BYTES, 'manifest ');
        const bytesOf = (number: number): Buffer => (number === 10 ? large : Buffer.from(`manifest ${number}`));
        await fixture.alive(async (_, shelf) => {
          for (const number of [1, 2, 9, 10, 11]) await shelf.putManifest(number, bytesOf(number));
          for (const number of [2, 10]) await shelf.putManifest(number, bytesOf(number));
          for (const number of [9, 9, 7]) await shelf.deleteManifest(number);
        });
        await fixture.read(async (archive) => {
          assert.deepEqual(await archive.manifests({ limit: 100 }), [1, 2, 10, 11]);
          assert.deepEqual(await archive.manifests({ limit: 2 }), [1, 2]);
          assert.deepEqual(await archive.manifests({ after: 2, limit: 1 }), [10]);
          assert.deepEqual(await archive.manifests({ after: 11, limit: 1 }), []);
          for (const number of [1, 2, 10, 11])
            assert.ok(
              bytesOf(number).equals(await archive.readManifest(number)),
              `manifest ${number} came back changed`,
            );
        });
      }),
  },
  {
    id: 'SHARD-294',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: "let an instance on an empty Meta adopt its store's segments in place, if it has a `shelf`",
    why: 'A restore that copies a year of data is impractical, and an interrupted restore must be repeatable over what it left behind.',
    run: (trial) =>
      withShelf(trial, async (fixture) => {
        const segments = await fixture.alive((engine, shelf) => writeShelvedSegments(trial, engine, shelf));
        const meta = new MemoryMeta();
        const part = fixture.workshop.partOf(meta);
        const incarnation = await fixture.read(async (archive) => {
          await archive.adopt(part, segments.slice(0, 1));
          return (await archive.adopt(part, segments)).incarnation;
        });
        await fixture.alive(async (engine) => {
          assert.equal(engine.incarnation, incarnation, 'incarnation of the instance that adopted the segments');
          const listed = await engine.list({ prefix: '', limit: 100 });
          assert.deepEqual(listed, segments.map(({ id }) => id).sort());
          for (const { id, state, bodies } of segments) {
            const reader = await engine.openReader(id);
            assert.deepEqual(new Uint8Array(await reader.state()), state);
            assertHolds(await readAll(logOf(reader)), BASE, bodies);
            await reader.close();
          }
        }, meta);
      }),
  },
];

interface ShelvedSample extends ShelvedSegment {
  readonly state: Uint8Array;
  readonly bodies: Buffer[];
}

/** Ingests two segments and, if the engine supports appends, writes and seals a third. */
async function writeShelvedSegments(
  { definition }: EngineTrial,
  engine: StorageEngine,
  shelf: ArchiveShelf,
): Promise<ShelvedSample[]> {
  const made = singleRecordBatches(BATCHES, { base: BASE, valueBytes: 700 });
  const state = new Uint8Array([3, 1, 4]);
  const end = BASE + BATCHES;
  const ids = ['in-1', 'in-2'];
  for (const id of ids) await engine.ingest(id, { base: BASE, end, epoch: EPOCH, state, uid: id }, chunks(...made));
  if (definition.capabilities.append) {
    const writer = await storeSegment({ engine, definition }, made, { id: 'written', base: BASE, epoch: EPOCH, state });
    await writer.seal?.();
    await writer.close();
    ids.push('written');
  }
  return await Promise.all(
    ids.map(async (id) => ({
      id,
      base: BASE,
      end,
      epoch: EPOCH,
      bytes: made.reduce((sum, { length }) => sum + length, 0),
      crc: made.reduce((crc, bytes) => headerDigest(crc, bytes), 0),
      place: await asJson(shelf.place(id)),
      state,
      bodies: made.map(bodyOf),
    })),
  );
}

/** Returns the archive location as a manifest stores it. */
async function asJson(place: Promise<ArchivePlace>): Promise<ArchivePlace> {
  return JSON.parse(JSON.stringify(await place)) as ArchivePlace; // a JSON round trip of an ArchivePlace
}

async function assertShelved(
  archive: ArchiveReader,
  { id, base, end, place, state, bodies }: ShelvedSample,
): Promise<void> {
  const reader = await withTimeout('openReader', archive.openReader(place));
  assert.deepEqual(reader.offsets(), { base, committed: end, end, sealed: true }, `offsets of ${id} in the archive`);
  assert.deepEqual(new Uint8Array(await reader.state()), state, `the state of ${id} in the archive`);
  assertHolds(await readAll(logOf(reader)), base, bodies);
  await reader.close();
}

interface ShelfFixture {
  readonly workshop: EngineFactory;
  /** Runs `use` with an open instance. Pass `meta` to use a different Meta than the earlier instances. */
  alive<T>(use: (engine: StorageEngine, shelf: ArchiveShelf) => Promise<T>, meta?: MemoryMeta): Promise<T>;
  /** Runs `use` with only the store, without an engine instance. */
  read<T>(use: (archive: ArchiveReader) => Promise<T>): Promise<T>;
}

/** @throws NotClaimed if the engine has no shelf */
async function withShelf(
  { definition, harness }: EngineTrial,
  use: (fixture: ShelfFixture) => Promise<void>,
): Promise<void> {
  const workshop = workshopOf(harness);
  if (harness.engine.shelf === undefined && definition.openArchive === undefined)
    throw new NotClaimed('it has no shelf');
  assert.ok(
    harness.engine.shelf !== undefined && definition.openArchive !== undefined,
    'it has only one of `shelf` and `openArchive`; implement both or neither',
  );
  const first = new MemoryMeta();
  const config = workshop.configOn(first);
  // Other checks may have left clusters in the same store. `defineObjectEngine` names each after its incarnation.
  const isObjectEngine = 'store' in definition && Object(definition.store).kind === 'object-store';
  const own: { cluster?: string } = {};
  await withScratch((dir) =>
    use({
      workshop,
      alive: async (action, meta = first) => {
        const { instance, unlock } = await withTimeout('open', workshop.open({ dir, meta, config }));
        try {
          const { engine } = instance;
          assert.ok(engine.shelf !== undefined, 'the engine defines `openArchive`, but this instance has no `shelf`');
          if (isObjectEngine) own.cluster ??= engine.incarnation;
          return await action(engine, engine.shelf);
        } finally {
          await withTimeout('close', instance.close());
          await unlock();
        }
      },
      read: async (action) => {
        const ctx = { ...own, config, clock: systemClock, random: systemRandom, logger: silentLogger };
        const archive = await openArchive(definition, 'archive', { ...ctx, signal: new AbortController().signal });
        try {
          return await action(archive);
        } finally {
          await archive.close();
        }
      },
    }),
  );
}

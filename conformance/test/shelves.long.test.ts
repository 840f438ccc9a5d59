import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ArchiveReader, ArchiveShelf, EngineDefinition, Meta } from '@robustmq/core';
import memory from '@robustmq/engine-memory';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import directory from '../../core/test/archive/directory-engine.ts';
import { checks } from '../src/promises.ts';
import { runScorecard, type Scorecard } from '../src/scorecard.ts';
import { openWorld, openWorldWith } from '../src/world.ts';

const SHELF_CHECKS = checks.filter(({ promise }) => promise.includes('`shelf`')).map(({ id }) => id);

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'robust-shelves-'));
});
afterEach(() => rm(root, { recursive: true }));

/** Runs the shelf checks on an engine whose store is a directory. */
function runShelfChecks(definition: EngineDefinition): Promise<Scorecard> {
  const paths = new WeakMap<Meta, string>();
  let count = 0;
  const configOn = (meta: Meta): unknown => {
    const path = paths.get(meta) ?? join(root, String(count++));
    paths.set(meta, path);
    return { path };
  };
  const config = { path: join(root, 'own') };
  const reach = { config, cut: () => {}, close: async () => {} };
  const open = () => openWorldWith(definition, {}, { connect: async () => reach, configOn });
  return runScorecard(definition, { kind: 'engine', open }, { only: SHELF_CHECKS });
}

/** The directory engine with parts of its shelf or archive reader replaced. */
function withOverrides(
  overrides: {
    shelf?(shelf: ArchiveShelf): Partial<ArchiveShelf>;
    reader?(reader: ArchiveReader): Partial<ArchiveReader>;
  } = {},
): EngineDefinition {
  return {
    ...directory,
    open: async (ctx: Parameters<typeof directory.open>[0]) => {
      const engine = await directory.open(ctx);
      const { shelf } = engine;
      return shelf === undefined ? engine : { ...engine, shelf: { ...shelf, ...overrides.shelf?.(shelf) } };
    },
    openArchive: async (ctx: Parameters<NonNullable<typeof directory.openArchive>>[0]) => {
      const reader = await directory.openArchive?.(ctx);
      if (reader === undefined) throw new Error('the directory engine has no archive reader');
      return { ...reader, ...overrides.reader?.(reader) };
    },
  } as EngineDefinition; // it is given a config that matches its schema
}

describe('the shelf checks', () => {
  it('pass on a minimal engine with a shelf', async () => {
    const card = await runShelfChecks(withOverrides());
    expect(card.failed.map(({ error }) => error.message)).toEqual([]);
    expect(card.passed).toEqual(SHELF_CHECKS);
  });

  it('are not claimed by engines without a shelf', async () => {
    const definition = memory as EngineDefinition;
    const open = () => openWorld(definition, { config: { windowBytes: 4 * 1024 * 1024 } });
    const card = await runScorecard(definition, { kind: 'engine', open }, { only: SHELF_CHECKS });
    expect(card.notClaimed).toEqual(SHELF_CHECKS);
  });

  it.each([
    [
      'has a shelf but no archive reader',
      SHELF_CHECKS,
      { ...withOverrides(), openArchive: undefined } as unknown as EngineDefinition,
    ],
    [
      'returns a location that is valid only in its own memory',
      ['SHARD-292', 'SHARD-294'],
      engineWithInMemoryLocations(),
    ],
    [
      'returns a different location after a restart',
      ['SHARD-292'],
      withOverrides({
        shelf: ({ place }) => ({ place: async (id) => ({ ...(await place(id)), life: performance.now() }) }),
      }),
    ],
    [
      'returns a location for a missing segment',
      ['SHARD-292'],
      withOverrides({ shelf: () => ({ place: async (id) => ({ file: `seg/${id}` }) }) }),
    ],
    [
      'lists the objects of its segments under different names',
      ['SHARD-292'],
      withOverrides({ reader: ({ objectOf }) => ({ objectOf: (place) => `${objectOf(place)}.old` }) }),
    ],
    [
      'sorts manifest numbers as strings',
      ['SHARD-293'],
      withOverrides({
        reader: ({ manifests }) => ({
          manifests: async (options) => (await manifests(options)).map(String).sort().map(Number),
        }),
      }),
    ],
    [
      'appends to an existing manifest instead of replacing it',
      ['SHARD-293'],
      withOverrides({
        shelf: ({ putManifest }) => {
          const stored = new Map<number, Uint8Array>();
          return {
            putManifest: async (number, bytes) => {
              stored.set(number, Buffer.concat([stored.get(number) ?? Buffer.alloc(0), bytes]));
              await putManifest(number, stored.get(number) ?? bytes);
            },
          };
        },
      }),
    ],
    [
      'truncates long manifests',
      ['SHARD-293'],
      withOverrides({
        shelf: ({ putManifest }) => ({
          putManifest: (number, bytes) => putManifest(number, bytes.subarray(0, 1 << 20)),
        }),
      }),
    ],
    ['never deletes manifests', ['SHARD-293'], withOverrides({ shelf: () => ({ deleteManifest: async () => {} }) })],
    [
      'adopts nothing',
      ['SHARD-294'],
      withOverrides({ reader: ({ cluster }) => ({ adopt: async () => ({ incarnation: cluster }) }) }),
    ],
  ] as const)('catch an engine that %s', async (_, ids, definition) => {
    const card = await runShelfChecks(definition);
    expect(card.failed.map(({ id }) => id)).toEqual(ids);
  });
});

/** An engine whose segment locations are indexes into this process's memory. */
function engineWithInMemoryLocations(): EngineDefinition {
  let known: unknown[] = [];
  return {
    ...withOverrides({
      shelf: ({ place }) => ({
        place: async (id) => ({ number: known.push(await place(id)) - 1 }),
      }),
      reader: ({ openReader, objectOf }) => {
        known = [];
        const fileOf = ({ number }: { readonly number?: unknown }) => ({
          file: String(known[Number(number)] ?? 'gone'),
        });
        return {
          openReader: (place) => openReader(fileOf(place)),
          objectOf: (place) => objectOf(fileOf(place)),
        };
      },
    }),
  };
}

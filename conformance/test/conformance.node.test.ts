import { readFile } from 'node:fs/promises';
import { openWorld, settingsOf } from '@robustmq/conformance';
import type { EngineDefinition, StorageEngine } from '@robustmq/core';
import memory from '@robustmq/engine-memory';
import { describe, expect, it } from 'vitest';
import { broken, MEMORY_ENGINE } from '../mutants/mutant.ts';
import { describePromises } from '../src/describe.ts';
import { checks, promises } from '../src/promises.ts';
import { runScorecard } from '../src/scorecard.ts';

describe('the suite', () => {
  it('fails a check that hangs, and continues', async () => {
    const definition = {
      ...memory,
      open: async (ctx: Parameters<typeof memory.open>[0]) => {
        const engine = await memory.open(ctx);
        engine.list = () => new Promise(() => {});
        return engine;
      },
    } as EngineDefinition; // the suite builds the config from the engine's schema
    const stage = { kind: 'engine', open: () => openWorld(definition, { config: settingsOf(definition) }) } as const;
    const card = await runScorecard(definition, stage, { only: ['SHARD-053', 'SHARD-141'], timeoutMs: 100 });
    expect(card.failed[0]?.error.message).toContain('did not end within 100 ms');
    expect(card.passed).toEqual(['SHARD-141']);
  });

  it('passes an engine whose recovery explicitly returns no checkpoint and mayBeShort: false', async () => {
    const definition = broken(MEMORY_ENGINE, (engine) => ({
      recover: async (id, options) => ({
        checkpoint: undefined,
        mayBeShort: false,
        ...(await engine.recover(id, options)),
      }),
    }));
    const open = () => openWorld(definition, { config: settingsOf(definition) });
    const only = checks.filter(({ area }) => area === 'fencing' || area === 'recovery').map(({ id }) => id);
    const card = await runScorecard(definition, { kind: 'engine', open }, { only });
    expect(card.failed.map(({ error }) => error.message)).toEqual([]);
    expect(card.passed).toContain('SHARD-050');
  });

  it('runs no shard checks on an engine that only ingests whole segments', async () => {
    // the suite builds the config from the engine's schema
    const ingestOnly = { ...memory, capabilities: { ...memory.capabilities, append: false } } as EngineDefinition;
    const open = (): Promise<never> => Promise.reject(new Error('no harness should be opened'));
    const card = await runScorecard(ingestOnly, { kind: 'shard', open });
    expect([card.passed, card.failed]).toEqual([[], []]);
    expect(card.notClaimed.length).toBeGreaterThan(20);
  });

  it('runs only the applicable checks on an ingest-only engine, and they pass', async () => {
    // the suite builds the config from the engine's schema
    const ingestOnly = { ...memory, capabilities: { ...memory.capabilities, append: false } } as EngineDefinition;
    const open = () => openWorld(ingestOnly, { config: settingsOf(ingestOnly) });
    const only = checks.filter((check) => !check.isLong).map(({ id }) => id);
    const card = await runScorecard(ingestOnly, { kind: 'engine', open }, { only });
    expect(card.failed.map(({ error }) => error.message)).toEqual([]);
    const applicable = [
      '060',
      '070',
      '071',
      '074',
      '077',
      '080',
      '082',
      '100',
      '104',
      '125',
      '132',
      '141',
      '271',
      '279',
    ];
    expect(card.passed).toEqual(expect.arrayContaining(applicable.map((number) => `SHARD-${number}`)));
    expect(card.notClaimed).toEqual(expect.arrayContaining(['SHARD-001', 'SHARD-040', 'SHARD-094', 'SHARD-289']));
  });

  it.each([
    [
      'skips a batch',
      'SHARD-077',
      (engine: StorageEngine): void => {
        const openReader = engine.openReader.bind(engine);
        engine.openReader = async (id) => {
          const reader = await openReader(id);
          const read = reader.read.bind(reader);
          reader.read = (from, options) => read(Math.min(from + 1, reader.offsets().end), options);
          return reader;
        };
      },
    ],
    [
      'keeps deleted segments',
      'SHARD-100',
      (engine: StorageEngine): void => {
        engine.delete = async () => {};
      },
    ],
  ] as const)('detects an ingest-only engine that %s', async (_, id, injectBug) => {
    const ingestOnly = {
      ...memory,
      capabilities: { ...memory.capabilities, append: false },
      open: async (ctx: Parameters<typeof memory.open>[0]) => {
        const engine = await memory.open(ctx);
        injectBug(engine);
        return engine;
      },
    } as EngineDefinition; // the suite builds the config from the engine's schema
    const open = () => openWorld(ingestOnly, { config: settingsOf(ingestOnly) });
    const card = await runScorecard(ingestOnly, { kind: 'engine', open }, { only: [id], timeoutMs: 3000 });
    expect(card.failed.map((failure) => failure.id)).toEqual([id]);
  });

  it('has a unique, ordered id and a reason for each promise', () => {
    const ids = promises.map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
    expect(ids).toEqual([...ids].sort());
    for (const { id, promise, why } of promises) {
      expect(id).toMatch(/^SHARD-\d{3}$/);
      expect(promise).toMatch(/^[a-z].*[^.]$/);
      expect(why).toMatch(/\.$/);
      expect(`${promise}${why}`).not.toContain('|');
    }
  });

  it('is described in promises.md', async () => {
    const page = new URL('../promises.md', import.meta.url);
    expect(await readFile(page, 'utf8'), 'run node tools/conformance.ts --docs').toBe(describePromises());
  });

  it('has checks shared by engines and shards, and checks specific to each', () => {
    const count = (subject: string) => checks.filter((check) => check.subject === subject).length;
    expect(count('log')).toBeGreaterThan(10);
    expect(count('engine')).toBeGreaterThan(40);
    expect(count('shard')).toBeGreaterThan(5);
  });
});

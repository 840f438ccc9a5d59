import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { openWorld } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import memory from '@robustmq/engine-memory';
import { describe, expect, it } from 'vitest';
import type { Facts } from '../src/check.ts';
import { ioFaultChecks } from '../src/checks/io-faults.ts';
import { timeouts } from '../src/faults-io/ledger.ts';
import { runCheck } from '../src/run-check.ts';
import { type InjectedBugs, tinyFileEngine } from './tiny-file-engine.ts';

async function run(
  id: string,
  definition: EngineDefinition,
  effort = 1,
): Promise<{ readonly ran: boolean; readonly facts: Facts }> {
  const check = ioFaultChecks.find((one) => one.id === id);
  if (check === undefined) throw new Error(`no ${id}`);
  let facts: Facts = {};
  const stage = { kind: 'engine', open: () => openWorld(definition, { config: {} }) } as const;
  const ran = await runCheck(check, definition, stage, {
    effort,
    onFacts: (more) => {
      facts = { ...facts, ...more };
    },
  });
  return { ran, facts };
}

describe('the I/O fault checks', () => {
  it.each(['SHARD-210', 'SHARD-215', 'SHARD-216'])('%s passes a correct engine and counts every step', async (id) => {
    const { ran, facts } = await run(id, tinyFileEngine());
    expect(ran).toBe(true);
    if (id === 'SHARD-215' || id === 'SHARD-216') return;
    if (typeof facts.faultSteps !== 'object') throw new Error('no steps were counted');
    expect(facts.faultSteps.tried).toBeGreaterThan(5);
    // the number of frames per sync depends on timing, so two runs may differ by a step or two
    expect(facts.faultSteps.tried).toBeGreaterThanOrEqual(0.9 * facts.faultSteps.of);
  });

  it.each<[string, string, InjectedBugs]>([
    ['acknowledges a write that failed', 'SHARD-210', { swallowsWriteErrors: true }],
    ['never settles a failed append', 'SHARD-210', { hangs: true }],
    ['fails on its own leftover temporary file after a full disk', 'SHARD-210', { failsOnLeftoverTempFile: true }],
    ['continues after a partial write on a full disk', 'SHARD-210', { continuesAfterPartialWrite: true }],
    ['treats a lost reply as not applied', 'SHARD-210', { reportsFailureAsNotApplied: true }],
    ['trusts the retry of a failed sync', 'SHARD-210', { retriesSync: true }],
    ['commits writes in completion order', 'SHARD-215', { commitsOutOfOrder: true }],
    ['acknowledges before the sync', 'SHARD-216', { syncsLater: true }],
  ])('catch an engine that %s (%s)', { timeout: 60_000 }, async (_, id, flaws) => {
    timeouts.hangsAfterMs = flaws.hangs === true ? 1000 : 10_000;
    let failure: unknown;
    // step order depends on timing, so a busy machine may miss the step that exposes the bug
    for (let tries = 0; tries < 3 && !(failure instanceof Error); tries++)
      failure = await run(id, tinyFileEngine(flaws)).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(Error);
    expect((failure as Error).message).toContain(`${id} MUST`);
  });

  it('fail when most of the steps that were counted are not reached', async () => {
    const correctEngine = tinyFileEngine();
    let opened = 0;
    const failure = await run('SHARD-210', {
      ...correctEngine,
      open: async (ctx) => {
        // make extra I/O steps only in the first two opens: the harness's own instance, and the instance whose steps
        // are counted
        if (opened++ < 2) for (let i = 0; i < 200; i++) await ctx.fs.mkdir(join(ctx.dir, `${i}`));
        return await correctEngine.open(ctx);
      },
    }).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(Error);
    expect((failure as Error).message).toMatch(
      /SHARD-210 MUST .* made 2\d\d of these steps, and only \d+ could be reached .*: most were never tried/,
    );
  });

  it('report when an engine does some of its I/O outside ctx.fs', async () => {
    const correctEngine = tinyFileEngine();
    const { ran, facts } = await run('SHARD-210', {
      ...correctEngine,
      open: async (ctx) => {
        await writeFile(join(ctx.dir, 'cache'), 'nobody can fail this');
        return await correctEngine.open(ctx);
      },
    });
    expect(ran).toBe(true);
    expect(facts.faultSteps).toMatchObject({ tried: expect.any(Number) });
    expect(facts.faultsPastCtxFs).toMatch(/^not tried: /);
    expect((await run('SHARD-210', correctEngine)).facts.faultsPastCtxFs).toBeUndefined();
  });

  it('fail each read of a correct engine after a restart, and catch one that treats a failed read as end of file', async () => {
    // enough time to try all reads, even on a busy machine
    const { ran, facts } = await run('SHARD-287', tinyFileEngine(), 10);
    expect(ran).toBe(true);
    if (typeof facts.failedReads !== 'object') throw new Error('no reads were counted');
    expect(facts.failedReads.tried).toBeGreaterThan(20);
    expect(facts.failedReads.tried).toBeGreaterThanOrEqual(0.9 * facts.failedReads.of);
    const wrong = run('SHARD-287', tinyFileEngine({ treatsFailedReadAsEof: true }));
    await expect(wrong).rejects.toThrow(/SHARD-287 MUST .* read \d+ of about \d+ failed with EIO/);
  });

  it.each(['SHARD-210', 'SHARD-287'])('%s passes an ingest-only engine', async (id) => {
    const correctEngine = tinyFileEngine();
    const { ran, facts } = await run(id, {
      ...correctEngine,
      capabilities: { ...correctEngine.capabilities, append: false },
    });
    expect(ran).toBe(true);
    expect(facts.faultSteps ?? facts.failedReads).toMatchObject({ tried: expect.any(Number) });
  });

  it('are not claimed by an engine that does no I/O', async () => {
    const { ran, facts } = await run('SHARD-210', {
      ...memory,
      capabilities: { ...memory.capabilities, durability: 'fsync' },
    } as EngineDefinition);
    expect({ ran, facts }).toEqual({ ran: false, facts: { faultSteps: 'n/a' } });
  });
});

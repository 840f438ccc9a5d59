import { type EngineHarness, openWorld, type Scorecard } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import { describe, expect, test } from 'vitest';
import { runScorecard } from '../src/scorecard.ts';
import { type Fault, oneFileEngine } from './power/one-file-engine.ts';

const POWER_CUT_CHECK = 'SHARD-200';
const TORN_TAIL_CHECK = 'SHARD-220';
const TORN_SECTOR_CHECK = 'SHARD-221';
const SEALED_BIT_FLIP_CHECK = 'SHARD-222';
const OPEN_BIT_FLIP_CHECK = 'SHARD-223';

async function runChecks(
  definition: EngineDefinition,
  only: readonly string[],
  open: () => Promise<EngineHarness> = () => openWorld(definition, { config: {} }),
  seed = 1,
): Promise<Scorecard> {
  // shorten the time-limited random searches
  return await runScorecard(definition, { kind: 'engine', open }, { only, effort: 0.3, seed });
}

/** Each fault, the check that catches it, and the expected message. */
const faults: readonly (readonly [Fault, string, RegExp])[] = [
  ['acknowledges before it syncs', POWER_CUT_CHECK, /ends at \d+, appends up to \d+ were acknowledged|is gone/],
  ['never syncs its directory', POWER_CUT_CHECK, /is gone: SEGMENT_UNKNOWN/],
  ['renames an ingested file before syncing it', POWER_CUT_CHECK, /segment c /],
  ['syncs a seal only when it is closed', POWER_CUT_CHECK, /segment b was sealed but cannot be read/],
  ['fences without a sync', POWER_CUT_CHECK, /had been fenced, but was recovered with a lower epoch/],
  ['does not sync a deletion', POWER_CUT_CHECK, /was deleted but has reappeared/],
  ['treats a torn tail as corruption', TORN_TAIL_CHECK, /CORRUPT/],
  ['treats a torn tail as corruption', TORN_SECTOR_CHECK, /CORRUPT/],
  ['trusts lengths without a checksum', TORN_TAIL_CHECK, /segment (a|b) /],
  ['truncates the log at the first corruption', SEALED_BIT_FLIP_CHECK, /ends at \d+ but was sealed at \d+/],
  [
    'truncates the log at the first corruption',
    OPEN_BIT_FLIP_CHECK,
    /ends at \d+, appends up to \d+ were acknowledged/,
  ],
];

describe('an engine with one file per segment', { timeout: 120_000 }, () => {
  test('passes when it is correct, and the scorecard reports how much was tried', async () => {
    const { passed, failed, facts } = await runChecks(oneFileEngine(), [
      POWER_CUT_CHECK,
      TORN_TAIL_CHECK,
      TORN_SECTOR_CHECK,
      SEALED_BIT_FLIP_CHECK,
      OPEN_BIT_FLIP_CHECK,
    ]);
    expect(failed.map(({ error }) => error.message)).toEqual([]);
    expect(passed).toHaveLength(5);
    const { crashPoints, tornTails, tornSectors, bitFlips, bitFlipsOpen, powerCutDisks } = facts;
    for (const fact of [crashPoints, tornTails, tornSectors, bitFlips, bitFlipsOpen, powerCutDisks])
      expect(fact).toMatchObject({ tried: expect.any(Number), of: expect.any(Number) });
    expect(crashPoints).toMatchObject({ tried: (crashPoints as { of: number }).of });
    expect((crashPoints as { of: number }).of).toBeGreaterThan(150);
  });

  test.each(faults)('that %s is caught by %s', async (fault, id, message) => {
    const { failed } = await runChecks(oneFileEngine(fault), [id]);
    expect(failed.map((one) => one.id)).toEqual([id]);
    expect(failed[0]?.error.message).toMatch(message);
  });

  test('has different bytes flipped first with different seeds', async () => {
    const first = new Set<string>();
    for (const seed of [1, 2, 3, 4]) {
      const { failed } = await runChecks(
        oneFileEngine('truncates the log at the first corruption'),
        [OPEN_BIT_FLIP_CHECK],
        undefined,
        seed,
      );
      const [, at = ''] = /bit \d of (byte \d+ of \S+) flipped/.exec(failed[0]?.error.message ?? '') ?? [];
      first.add(at);
    }
    expect(first).not.toContain('');
    expect(first.size).toBeGreaterThan(2);
  });

  test.each(['acknowledges before it syncs', 'never syncs its directory', 'does not sync a deletion'] as const)(
    'that %s passes the process crash checks, so only power cuts catch it',
    async (fault) => {
      const { failed } = await runChecks(oneFileEngine(fault), [
        'SHARD-020',
        'SHARD-021',
        'SHARD-022',
        'SHARD-026',
        'SHARD-051',
      ]);
      expect(failed.map(({ error }) => error.message)).toEqual([]);
    },
  );

  test('is skipped, and reported as such, if it writes files outside ctx.fs', async () => {
    const { failed, notClaimed, facts } = await runChecks(oneFileEngine('writes files outside ctx.fs'), [
      POWER_CUT_CHECK,
      TORN_TAIL_CHECK,
      TORN_SECTOR_CHECK,
      SEALED_BIT_FLIP_CHECK,
    ]);
    expect(failed).toEqual([]);
    expect(notClaimed).toEqual([POWER_CUT_CHECK, TORN_TAIL_CHECK, TORN_SECTOR_CHECK, SEALED_BIT_FLIP_CHECK]);
    expect(facts).toEqual({ crashPoints: 'n/a', tornTails: 'n/a', tornSectors: 'n/a', bitFlips: 'n/a' });
  });

  test('is skipped by a harness that cannot open it on other disks', async () => {
    const definition = oneFileEngine();
    const { notClaimed, facts } = await runChecks(definition, [POWER_CUT_CHECK], async () => {
      const { workshop: _, ...harness } = await ownHarness(definition);
      return harness;
    });
    expect(notClaimed).toEqual([POWER_CUT_CHECK]);
    expect(facts).toEqual({ crashPoints: 'n/a' });
  });
});

async function ownHarness(definition: EngineDefinition): Promise<EngineHarness> {
  const world = await openWorld(definition, { config: {} });
  return {
    engine: world.engine,
    canCrash: true,
    reopen: (options) => world.reopen(options),
    dispose: () => world.dispose(),
    ...(world.workshop === undefined ? {} : { workshop: world.workshop }),
  };
}

import type { Random } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { type Check, durable, type EngineTrial, NotClaimed, survivesCrashes } from '../check.ts';
import { flipEverywhere } from '../faults/bit-flips.ts';
import type { Stage } from '../faults/recording.ts';
import {
  type Damage,
  lastTail,
  sectorSubsets,
  type TornTail,
  testDamages,
  truncationsAndCorruptions,
} from '../faults/torn-tails.ts';
import { withRecording } from '../faults/with-recording.ts';
import { appendUntilKilled, identicalSealedSegments, idleOpenSegments } from '../faults/workloads.ts';

const TIMEOUT_MS = 120_000;
/** Time budgets. Each check tries disk images in random order until it has seen them all or its budget is used up. */
const TRUNCATION_BUDGET_MS = 2500;
const SECTOR_BUDGET_MS = 2000;
const BIT_FLIP_BUDGET_MS = 3000;
const SIMILAR_SEGMENTS = 8;
/**
 * Record sizes for the last group of writes. The small group is damaged at every byte, and the large one at every
 * sector.
 */
const SMALL_BYTES = 20;
const LARGE_BYTES = 1500;
const SECTOR_SUBSETS = 40;

export const tornTailChecks: readonly Check[] = [
  {
    id: 'SHARD-220',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise:
      'open and recover all acknowledged data when the last group of writes is truncated or corrupted at any byte',
    why: 'A crash in the middle of a write is normal. Logs that treated the torn write as corruption failed to start, and logs that trusted a length field in it returned records that nobody had sent.',
    timeoutMs: TIMEOUT_MS,
    isLong: true,
    claimed: survivesCrashes,
    run: (trial) => checkTail(trial, 'tornTails', SMALL_BYTES, TRUNCATION_BUDGET_MS, truncationsAndCorruptions),
  },
  {
    id: 'SHARD-221',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise:
      'open and recover all acknowledged data when sectors of the last group of writes reached the disk in any order',
    why: 'Disks reorder writes. A group whose end was written but whose start was not looks complete if only its end is checked.',
    timeoutMs: TIMEOUT_MS,
    isLong: true,
    claimed: survivesCrashes,
    run: (trial) =>
      checkTail(trial, 'tornSectors', LARGE_BYTES, SECTOR_BUDGET_MS, (tail, random) =>
        sectorSubsets(tail, random, SECTOR_SUBSETS * trial.effort),
      ),
  },
  {
    id: 'SHARD-222',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'detect a flipped bit anywhere in its sealed segments, or return the correct bytes',
    why: 'Disks return wrong bits without an error. Data has a checksum, but lengths, indexes and footers have been trusted, and one flipped bit in them has silently shortened a log.',
    timeoutMs: TIMEOUT_MS,
    isLong: true,
    claimed: (capabilities, { canCrash }) => canCrash && durable(capabilities, { canCrash }),
    run: (trial) =>
      checkBitFlips(trial, identicalSealedSegments(SIMILAR_SEGMENTS, trial.definition.capabilities.append), false),
  },
  {
    id: 'SHARD-223',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise:
      'detect a flipped bit in acknowledged appends that others followed, and never truncate them as a torn tail',
    why: 'A torn write and corruption look alike. A log that stops at the first bad checksum drops every acknowledged record after one bad bit.',
    timeoutMs: TIMEOUT_MS,
    isLong: true,
    claimed: survivesCrashes,
    run: (trial) => checkBitFlips(trial, idleOpenSegments, true),
  },
];

function checkTail(
  trial: EngineTrial,
  fact: 'tornTails' | 'tornSectors',
  valueBytes: number,
  budgetMs: number,
  damagesOf: (tail: TornTail, random: Random) => Damage[],
): Promise<void> {
  return withRecording(trial, appendUntilKilled(valueBytes), { [fact]: 'n/a' }, async (recorded) => {
    const tail = lastTail(recorded.recording);
    // the engine acknowledges without writing; the power-cut checks report that
    if (tail === undefined) throw new NotClaimed('its appends do not wait for any write to reach the disk');
    const random = new SeededRandom(trial.seed);
    const forMs = budgetMs * trial.effort;
    trial.note({ [fact]: await testDamages(damagesOf(tail, random), { ...recorded, tail, random, forMs }) });
  });
}

function checkBitFlips(
  trial: EngineTrial,
  workload: (stage: Stage) => Promise<void>,
  lastIsUnproven: boolean,
): Promise<void> {
  const fact = lastIsUnproven ? 'bitFlipsOpen' : 'bitFlips';
  return withRecording(trial, workload, { [fact]: 'n/a' }, async (recorded) => {
    const random = new SeededRandom(trial.seed);
    const forMs = BIT_FLIP_BUDGET_MS * trial.effort;
    trial.note({ [fact]: await flipEverywhere({ ...recorded, random, forMs, lastIsUnproven }) });
  });
}

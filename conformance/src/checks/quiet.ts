import { SeededRandom } from '@robustmq/core/internal/testing';
import { BYPASSES_CTX_FS, type Check, NotClaimed, NotTested, survivesCrashes } from '../check.ts';
import { corruptLastAppend } from '../faults/corrupt-last-append.ts';
import { record } from '../faults/recording.ts';
import { withScratch } from '../faults/scratch.ts';
import { lastTail } from '../faults/torn-tails.ts';
import { idleOpenSegments } from '../faults/workloads.ts';

const TIME_BUDGET_MS = 1500;

export const quietChecks: readonly Check[] = [
  {
    id: 'SHARD-281',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'detect corruption of the last append too, once the log has been idle for a moment',
    why: 'Only a later write proves that an append was complete. A quiet topic may have none for days, and until then one bad bit would make the last acknowledged record look like a torn write.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: survivesCrashes,
    run: ({ harness, seed, effort }) =>
      withScratch(async (dir) => {
        const { workshop } = harness;
        const recording = workshop === undefined ? undefined : await record(workshop, dir, idleOpenSegments);
        if (workshop === undefined || recording === undefined) throw new NotTested(BYPASSES_CTX_FS);
        const tail = lastTail(recording);
        if (tail === undefined) throw new NotClaimed('its appends do not wait for any write to reach the disk');
        const random = new SeededRandom(seed);
        await corruptLastAppend({ workshop, recording, tail, dir, random, forMs: TIME_BUDGET_MS * effort });
      }),
  },
];

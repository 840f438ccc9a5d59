import type { StepFault } from '@robustmq/core/internal/testing';
import { appendsDurably, type Check, durable, NotClaimed } from '../check.ts';
import { failEachStep, noteIoBypassingCtxFs } from '../faults-io/every-step.ts';
import { failEachRead } from '../faults-io/failed-reads.ts';
import { delaySteps, holdDurableSteps } from '../faults-io/slow-steps.ts';

/** Each kind of fault takes hundreds of runs, and each run starts the engine twice. */
const MANY_RUNS_TIMEOUT_MS = 600_000;

/**
 * The ways a step can fail. There is no `lost` fault for syncs: without a power cut, a completed sync and a skipped one
 * look the same.
 */
const FAULTS: readonly StepFault[] = [
  { how: 'error', code: 'EIO' },
  { how: 'error', code: 'ENOSPC', of: ['create', 'mkdir', 'rename', 'truncate'] },
  { how: 'short', code: 'ENOSPC', of: ['write'] },
  { how: 'short', code: 'EIO', of: ['write'] },
  { how: 'lost', code: 'EIO', of: ['create', 'write', 'truncate', 'rename', 'unlink', 'mkdir'] },
  { how: 'forgotten', code: 'EIO', of: ['sync'] },
  { how: 'forgotten', code: 'ENOSPC', of: ['sync'] },
];

export const ioFaultChecks: readonly Check[] = [
  {
    id: 'SHARD-210',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise:
      'keep acknowledged data and report outcomes correctly when any single I/O step fails, hits a full disk, is cut short, or succeeds but returns an error',
    why: 'Error handling runs rarely, and most data loss in stores comes from it rather than from the disk. Partial writes have been mistaken for complete ones, and commits with a lost reply for failures. After an fsync error the kernel drops the dirty pages and reports success the next time (fsyncgate, 2018).',
    timeoutMs: MANY_RUNS_TIMEOUT_MS,
    isLong: true,
    claimed: durable,
    async run(trial) {
      let notClaimed: NotClaimed | undefined;
      let ran = false;
      for (const fault of FAULTS)
        try {
          await failEachStep(trial, fault);
          ran = true;
        } catch (error) {
          if (!(error instanceof NotClaimed)) throw error;
          notClaimed ??= error;
        }
      if (ran) await noteIoBypassingCtxFs(trial);
      else if (notClaimed !== undefined) throw notClaimed;
    },
  },
  {
    id: 'SHARD-215',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'preserve order and visibility when some I/O steps complete late',
    why: 'On a slow disk the second write may complete before the first. Tests on a fast disk miss code that settles or exposes appends in completion order.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: appendsDurably,
    async run(trial) {
      for (const every of [1, 2, 3, 5]) await delaySteps(trial, every);
    },
  },
  {
    id: 'SHARD-216',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'acknowledge nothing before the I/O step that makes it durable has completed',
    why: 'An acknowledgement sent before its sync goes unnoticed until the power fails.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: ({ append, durability }) => append && !['none', 'pipeline'].includes(durability),
    run: holdDurableSteps,
  },
  {
    id: 'SHARD-287',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'never treat a failed read as the end of the data or as missing data',
    why: 'A read that fails during a restart says nothing about what is stored. Logs that treated the error as end of file, or as "no such segment", discarded acknowledged data (BookKeeper #2908), although the disk worked again an hour later.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: durable,
    run: failEachRead,
  },
];

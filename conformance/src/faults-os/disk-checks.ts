import { type Claim, durable, type EngineTrial, NotClaimed, NotTested, type Requirement } from '../check.ts';
import { failCalls } from './failed-calls.ts';
import { failWrites } from './failed-writes.ts';
import type { Site } from './item-process.ts';
import { observeSyncs, REMOTE_SYNCS } from './observed-syncs.ts';

export interface DiskCheck extends Omit<Requirement, 'level'> {
  readonly claimed: Claim;
  run(site: Site, trial: EngineTrial): Promise<void>;
}

const COMMON = { area: 'process', timeoutMs: 180_000, isLong: true } as const;

/** Checks from outside the process, for stores and engines whose files the suite cannot reach through `ctx.fs`. */
export function diskChecks(ids: Readonly<Record<'writes' | 'syncs' | 'calls', string>>): DiskCheck[] {
  return [
    {
      ...COMMON,
      id: ids.writes,
      promise: 'report a failed or short write to its own files, and keep what it acknowledges before and after it',
      why: 'A full disk accepts part of a write. A log that continues after that part loses all later entries at the next start.',
      claimed: durable,
      async run(site, trial) {
        requireLocal(trial);
        trial.note({ failedWrites: await failWrites(site) });
      },
    },
    {
      ...COMMON,
      id: ids.syncs,
      promise: 'sync its own files and their new names before it acknowledges a write, if it declares `fsync`',
      why: 'Many libraries do not sync by default. The kernel keeps their data after kill -9, but not after a power cut.',
      claimed: ({ durability }) => durability === 'fsync',
      async run(site, { harness, note }) {
        if (harness.link !== undefined) throw new NotTested(REMOTE_SYNCS);
        note({ tracedWrites: await observeSyncs(site) });
      },
    },
    {
      ...COMMON,
      id: ids.calls,
      promise:
        'never take a failed read of its own files for missing data, or a full disk or a failed sync, rename or deletion for success, and stay atomic if killed at a sync',
      why: 'A store that starts empty after a read error overwrites its data. After a failed sync, the kernel may drop the pages.',
      claimed: durable,
      async run(site, trial) {
        requireLocal(trial);
        trial.note({ failedSystemCalls: await failCalls(site, trial.definition.capabilities.durability === 'fsync') });
      },
    },
  ];
}

function requireLocal({ harness }: EngineTrial): void {
  if (harness.link !== undefined) throw new NotClaimed('a service stores its data');
}

import { type Check, durable, type EngineTrial } from '../check.ts';
import { cutAfterKills } from '../faults/cuts-after-kills.ts';
import { cutEverywhere } from '../faults/power-cuts.ts';
import { withRecording } from '../faults/with-recording.ts';
import { ingestAndDelete, mixedWorkload } from '../faults/workloads.ts';

export const crashPointChecks: readonly Check[] = [
  {
    id: 'SHARD-200',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'keep all acknowledged data intact, and return nothing invalid, after a power cut at any I/O step',
    why: 'kill -9 preserves the page cache; a power cut preserves any part of it, in any order. Databases that had passed kill tests for years lost their newest file in a power cut, because it was renamed before it was synced or its directory was never synced.',
    timeoutMs: 120_000,
    isLong: true,
    claimed: (capabilities, { canCrash }) => canCrash && durable(capabilities, { canCrash }),
    run: cutPower,
  },
  {
    id: 'SHARD-297',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise:
      'keep acknowledged data after a kill, a restart and a power cut, by syncing what the killed process left unsynced',
    why: 'After kill -9 the kernel still holds unsynced writes, renames and deletions, and the next process sees them as done. If it assumes they are durable and discards its log, a power cut restores a deleted segment or loses one that was copied out of the log. local-file had this bug while passing every separate power-cut and kill test.',
    timeoutMs: 120_000,
    isLong: true,
    claimed: (capabilities, { canCrash }) => canCrash && durable(capabilities, { canCrash }),
    run: cutPowerAfterKill,
  },
];

/** Time budget for each of the two workloads in `cutPowerAfterKill`. */
const KILLS_BUDGET_MS = 4500;
const DISK_STATES_PER_STEP = 3;
const SEEDED_BUDGET_MS = 6000;
const MAX_DURATION_MS = 90_000;

function cutPower(trial: EngineTrial): Promise<void> {
  const { definition, seed, effort, note } = trial;
  const workload = mixedWorkload(definition.capabilities.append);
  return withRecording(trial, workload, { crashPoints: 'n/a' }, async ({ workshop, recording, dir }) => {
    const { points, disks } = await cutEverywhere(workshop, recording, {
      seed,
      choices: DISK_STATES_PER_STEP * effort,
      forMs: SEEDED_BUDGET_MS * effort,
      atMostMs: MAX_DURATION_MS,
      dir,
    });
    note({ crashPoints: points, powerCutDisks: disks });
  });
}

async function cutPowerAfterKill(trial: EngineTrial): Promise<void> {
  const { definition, seed, effort, note } = trial;
  const { append: appends } = definition.capabilities;
  let tried = 0;
  let of = 0;
  for (const workload of [ingestAndDelete, mixedWorkload(appends)]) {
    const kills = await withRecording(trial, workload, {}, ({ workshop, recording, dir }) =>
      cutAfterKills(workshop, recording, { seed, forMs: KILLS_BUDGET_MS * effort, appends, dir }),
    );
    tried += kills.tried;
    of += kills.of;
  }
  note({ cutsAfterKills: { tried, of } });
}

import { rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../../support/kafka-wire.ts';
import { until } from '../../../support/wait.ts';
import { copyDirectory } from '../copy-directory.ts';
import {
  expectOthersKeepServing,
  RECOVERY_LIMIT_MS,
  type ScenarioContext,
  type Scenarios,
  withTopicOn,
} from '../scenario.ts';
import { JOURNAL } from './wipe.ts';

/**
 * The longest delay of a write to the slow disk. The average is half of this, about a hundred times as long as a synced
 * write normally takes.
 */
const SLOW_WRITE_MS = 1000;
const PROBE_APPENDS = 6;
const PROBE_TIMEOUT_MS = 3000;

export const BAD_DISKS: Scenarios = {
  'hung-journal': {
    what: "a node's journal is on its own volume, and that volume hangs",
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) =>
      withJournalVolume(stage, (volume) => stage.disks.whileHung(volume, () => expectOthersKeepServing(stage))),
  },
  'hung-disk-leader': {
    what: 'the whole disk of the leader of Meta hangs',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: async (stage) =>
      stage.disks.whileHung(stage.nodes.diskOf(await stage.nodes.leader()), () => expectOthersKeepServing(stage)),
  },
  'slow-journal': {
    what: "a node's journal volume is a hundred times slower; appends to its shards must become fast again",
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) =>
      withJournalVolume(stage, (volume) =>
        withTopicOn(stage, stage.victim, (topic) =>
          stage.disks.whileSlow(volume, SLOW_WRITE_MS, () =>
            Promise.all([
              stage.recovers('getting fast appends again', waitForFastAppends(stage, topic)),
              expectOthersKeepServing(stage),
            ]),
          ),
        ),
      ),
  },
};

/**
 * Moves the victim's journal to a volume of its own, and back afterwards. The restarts for that are not part of the
 * measured outage.
 */
async function withJournalVolume(stage: ScenarioContext, meanwhile: (volume: string) => Promise<void>): Promise<void> {
  const { nodes, disks, workload, victim } = stage;
  const volume = `${nodes.diskOf(victim)}-journal`;
  const [usual, moved] = [join(nodes.dataOf(victim), JOURNAL), join(volume, 'journal')];
  const whileStopped = (change: () => Promise<void>): Promise<void> =>
    workload.withoutMeasuring(async () => {
      await nodes.stop(victim);
      await change();
      await nodes.start(victim);
      await workload.moveTo('journal', ...nodes.ids);
    });
  await disks.make(volume);
  await whileStopped(async () => {
    await copyDirectory(usual, moved);
    await rm(usual, { recursive: true });
    await symlink(moved, usual);
  });
  await meanwhile(volume);
  await workload.waitUntilServed();
  await whileStopped(async () => {
    await rm(usual);
    await copyDirectory(moved, usual);
  });
  await disks.discard(volume);
}

/**
 * Waits until appends, sent one after the other, no longer wait for the slow disk. The load's producers pipeline, and
 * would hide that.
 */
function waitForFastAppends({ nodes }: ScenarioContext, topic: string): Promise<void> {
  return until('appends that do not wait for the slow disk', async () => {
    const wire = await KafkaWire.open(await nodes.portOf(topic, 0), PROBE_TIMEOUT_MS);
    try {
      for (let count = 0; count < PROBE_APPENDS; count++) {
        const began = performance.now();
        const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from('probe') }]);
        const { error } = await wire.produce(topic, 0, batch);
        const tookMs = Math.round(performance.now() - began);
        if (error !== 0 || tookMs > SLOW_WRITE_MS / 2) return `error ${error} after ${tookMs} ms`;
      }
      return true;
    } finally {
      wire.close();
    }
  });
}

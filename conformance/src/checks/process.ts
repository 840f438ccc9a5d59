import assert from 'node:assert/strict';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { appendsDurably, type Check, moduleOf, workshopOf } from '../check.ts';
import { withTempDir } from '../faults/scratch.ts';
import { History } from '../process/history.ts';
import { killRounds, readBack } from '../process/rounds.ts';

const ROUNDS = 12;
const TIME_BUDGET_MS = 10_000;

export const processChecks: readonly Check[] = [
  {
    id: 'SHARD-240',
    level: 'MUST',
    area: 'process',
    subject: 'engine',
    promise: 'never lose, duplicate, reorder, invent, change or renumber data when its process is killed repeatedly',
    why: "A simulated crash spares the process's own buffers and threads; kill -9 does not.",
    timeoutMs: 120_000,
    isLong: true,
    claimed: appendsDurably,
    async run({ harness, seed, effort, note }) {
      if (harness.workshop?.module === undefined) note({ kills: 'n/a' });
      const module = moduleOf(harness);
      const workshop = workshopOf(harness);
      const meta = new MemoryMeta();
      const config = workshop.configOn(meta);
      const history = new History();
      await withTempDir('kill', async (dir) => {
        const random = new SeededRandom(seed);
        const limits = { rounds: ROUNDS * effort, boxMs: TIME_BUDGET_MS * effort };
        const rounds = await killRounds({ module, config, dir, meta, random, ...limits }, history);
        const { instance } = await workshop.open({ dir, meta });
        try {
          await readBack(instance.engine, history);
        } finally {
          await instance.close();
        }
        assert.deepEqual(history.violations, [], `after ${rounds} kills`);
        assert.ok(history.counts.acknowledged > 0, 'no append was ever acknowledged');
        note({ kills: { rounds, calls: history.counts.calls } });
      });
    },
  },
];

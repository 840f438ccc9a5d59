import { appends, type Check } from '../check.ts';
import { engineCommands, shardCommands } from '../model/commands.ts';
import { EngineModel } from '../model/engine-model.ts';
import { runModel } from '../model/run-model.ts';
import { ShardModel } from '../model/shard-model.ts';

const TIME_BUDGET_MS = 3000;

export const modelChecks: readonly Check[] = [
  {
    id: 'SHARD-230',
    level: 'MUST',
    area: 'model',
    subject: 'engine',
    promise: 'behave like the reference model under random sequences of calls',
    why: 'Logs have lost data in sequences that nobody had thought of, such as a seal, an abort and a crash.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: appends,
    async run(trial) {
      const { harness, seed, effort } = trial;
      let runs = 0;
      const modelCommands = await runModel({
        seed,
        boxMs: TIME_BUDGET_MS * effort,
        commands: engineCommands(harness.canCrash),
        begin: () => new EngineModel(trial, `m${runs++}.`),
        restore: () => harness.reopen({ crash: harness.canCrash }),
      });
      trial.note({ modelCommands });
    },
  },
  {
    id: 'SHARD-231',
    level: 'MUST',
    area: 'model',
    subject: 'shard',
    promise: 'behave like the reference model under random sequences of shard calls',
    why: 'Rolling, recovery and retries sit between the engine and its clients. Each may be correct alone; this tests them together.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: appends,
    async run(trial) {
      const { harness, seed, effort } = trial;
      let runs = 0;
      const modelCommands = await runModel({
        seed,
        boxMs: TIME_BUDGET_MS * effort,
        commands: shardCommands(harness.canCrash),
        begin: () => new ShardModel(trial, `m${runs++}.`),
        restore: () => harness.reopen({ crash: harness.canCrash }),
      });
      trial.note({ modelCommands });
    },
  },
];

import assert from 'node:assert/strict';
import { appends, type Check, durable } from '../check.ts';
import { assertReads, fill, open } from './segments.ts';

export const acceptedLossChecks: readonly Check[] = [
  {
    id: 'SHARD-307',
    level: 'MUST',
    area: 'recovery',
    subject: 'engine',
    promise: 'discard nothing from an intact segment that is recovered with `acceptLoss`',
    why: 'An operator accepts a loss for a whole topic, and a missing disk may be back by then. The flag lets the engine continue without lost data; it does not let it drop data that exists.',
    claimed: appends,
    async run(trial) {
      const writer = await open(trial.engine);
      const bodies = await fill(writer, 4);
      await writer.checkpoint?.({ at: 4, state: Buffer.from('state') });
      bodies.push(...(await fill(writer, 4)));
      if (durable(trial.definition.capabilities, trial.harness))
        await trial.harness.reopen({ crash: trial.harness.canCrash });
      const { end } = await trial.engine.recover('s-1', { epoch: 2, acceptLoss: true });
      assert.equal(end, bodies.length, 'end offset of an intact segment');
      await assertReads(trial.engine, 's-1', bodies);
    },
  },
];

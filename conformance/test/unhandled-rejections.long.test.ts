import { openWorld, settingsOf } from '@robustmq/conformance';
import { StorageError } from '@robustmq/core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { brokenWriter, MEMORY_ENGINE } from '../mutants/mutant.ts';
import { runScorecard } from '../src/scorecard.ts';

/** Removes the test runner's `unhandledRejection` listeners, to match the command line. */
function removeRunnerListeners(): void {
  const listeners = process.listeners('unhandledRejection');
  process.removeAllListeners('unhandledRejection');
  onTestFinished(() => {
    for (const listener of listeners) process.on('unhandledRejection', listener);
  });
}

describe('an unhandled rejection', () => {
  it('neither ends the process nor stops the other checks', async () => {
    removeRunnerListeners();
    const definition = brokenWriter(MEMORY_ENGINE, () => ({
      append: async () => {
        await null;
        throw new StorageError('IO_ERROR', 'no disk at all');
      },
    }));
    const stage = { kind: 'engine', open: () => openWorld(definition, { config: settingsOf(definition) }) } as const;
    const card = await runScorecard(definition, stage, { only: ['SHARD-031', 'SHARD-032', 'SHARD-053', 'SHARD-090'] });
    expect(card.failed.map(({ id }) => id)).toEqual(['SHARD-031', 'SHARD-032', 'SHARD-090']);
    for (const { error } of card.failed) expect(error.message).toContain('no disk at all');
    expect(card.passed).toEqual(['SHARD-053']);
  });

  it('fails a check that would otherwise pass', async () => {
    removeRunnerListeners();
    const definition = {
      ...MEMORY_ENGINE,
      open: async (ctx: Parameters<typeof MEMORY_ENGINE.open>[0]) => {
        void Promise.reject(new Error('of nobody'));
        return await MEMORY_ENGINE.open(ctx);
      },
    };
    const stage = { kind: 'engine', open: () => openWorld(definition, { config: settingsOf(definition) }) } as const;
    const card = await runScorecard(definition, stage, { only: ['SHARD-053'] });
    expect(card.failed[0]?.error.message).toContain('unhandled promise rejection: Error: of nobody');
  });
});

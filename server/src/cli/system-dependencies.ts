import { type ArchiveContext, silentLogger, systemClock, systemRandom } from '@robustmq/core';

/** What a command passes to the stores that it opens without a running node. */
export const SYSTEM_DEPENDENCIES: Pick<ArchiveContext, 'clock' | 'random' | 'logger'> = {
  clock: systemClock,
  random: systemRandom,
  logger: silentLogger,
};

import { appends, type Check } from '../check.ts';
import { idleSegments } from '../isolation/idle.ts';
import { disruptFiveOfMany } from '../isolation/one-of-many.ts';

export const isolationChecks: readonly Check[] = [
  {
    id: 'SHARD-250',
    level: 'MUST',
    area: 'multiplexing',
    subject: 'engine',
    promise:
      'keep 195 segments unaffected while, of five others, one is fenced, one fails, one is sealed, one is deleted and one is read slowly',
    why: 'A node runs hundreds of shards on one log and one thread, so a problem in one shard must not affect the others.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: appends,
    run: disruptFiveOfMany,
  },
  {
    id: 'SHARD-251',
    level: 'MUST',
    area: 'multiplexing',
    subject: 'engine',
    promise:
      'hold ten thousand idle segments without a timer, a file descriptor or much memory for each, and find them all after a restart',
    why: 'Most topics are idle most of the time. Per-topic overhead is what brings down clusters with many topics, and it shows most at a restart.',
    timeoutMs: 180_000,
    isLong: true,
    claimed: appends,
    run: idleSegments,
  },
];

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

/**
 * In this check a reader waits for records, and the only thing pending is a timer that does not keep the process alive.
 */
const PROGRAM = `
import { openShardWorld } from '@robustmq/conformance';
import { runScorecard } from '../src/scorecard.ts';
import engine from '@robustmq/engine-memory';
const open = () => openShardWorld(engine, { config: { limitBytes: 33554432 } });
const card = await runScorecard(engine, { kind: 'shard', open }, { only: ['SHARD-162'] });
console.log(card.passed.join());
`;

test('an otherwise idle process does not exit while a check is waiting', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM], {
    cwd: import.meta.dirname,
  });
  expect(stdout).toBe('SHARD-162\n');
});

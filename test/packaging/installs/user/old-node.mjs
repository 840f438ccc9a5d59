// Runs on a Node that is too old: every entry point either loads or names the required Node version in one sentence.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';

const SENTENCE = `RobustMQ needs Node 26 or newer, but this is Node ${process.versions.node}.`;
const { exports } = createRequire(import.meta.url)('robustmq/package.json');
for (const key of Object.keys(exports).filter((each) => !/json$|\*/.test(each))) {
  const program = `import 'robustmq${key.slice(1)}';`;
  // one process per entry point, because a module that has failed once fails the same way for every later import
  const { status, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' });
  if (status !== 0 || key === '.') assert.ok(stderr.includes(SENTENCE), `${program}\n${stderr}`);
}

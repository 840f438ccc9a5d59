/**
 * Asks one build everything that a release offers, and writes the answers to a file:
 * `node test/release/comparison/tour.ts BIN RELEASE single|cluster FILE`. Each build needs a process of its own,
 * because its command line is imported, and because the access table numbers its names from the start of the process.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Commands, LAST, WHILE_RUNNING, WHILE_STOPPED } from './commands.ts';
import { sendRequests } from './requests.ts';
import { Stage } from './stage.ts';
import { surfaceOf } from './surface.ts';

const [bin, release, layout, file] = process.argv.slice(2);
const { runCommand } = await import(join(bin, '../../server/src/index.ts'));
const surface = surfaceOf(release);
const stage = new Stage();
process.once('SIGTERM', () => void stage.stop().finally(() => process.exit(1)));
try {
  await stage.start(bin, layout === 'single');
  const commands = new Commands(stage, runCommand, surface);
  await commands.runAll(WHILE_RUNNING);
  const answers = await sendRequests(stage, surface);
  await commands.runAll(LAST);
  await stage.stopNodes();
  if (stage.site.isAlone) await commands.runAll(WHILE_STOPPED);
  writeFileSync(file, JSON.stringify([...commands.answers, ...answers]));
} catch (error) {
  console.error(error);
  process.exitCode = 1;
}
await stage.stop();
// clients would try to reconnect
process.exit();

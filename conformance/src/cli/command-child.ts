/** The process that loads the engine and runs the command for the supervisor. */
import { EXIT_INTERRUPTED, STOP_SIGNALS } from './exits.ts';
import { stopProcesses } from './in-processes.ts';
import { reportLeakedResources } from './leaked-resources.ts';
import { command } from './main.ts';
import { RunRecord } from './run-record.ts';
import { announceLimits } from './watchdog.ts';

void run(process.argv.slice(2));

async function run([scratch = '', ...words]: readonly string[]): Promise<void> {
  const record = new RunRecord(scratch);
  // the channel closes if the supervisor is killed
  for (const event of [...STOP_SIGNALS, 'disconnect'])
    process.on(event, () => void stopProcesses().finally(() => process.exit(EXIT_INTERRUPTED)));
  if (!process.connected) return;
  process.channel?.unref();
  await announceLimits();
  // standard output is reserved for the scorecard; an engine's output would break programs that parse it
  const card = process.stdout.write.bind(process.stdout);
  process.stdout.write = process.stderr.write.bind(process.stderr);
  const stdout = { write: (text: string) => card(text) };
  // an engine may be waiting only on its own timers, which do not keep the process alive
  const keepAlive = setInterval(() => {}, 60_000);
  process.exitCode = await command(words, { cwd: process.cwd(), stdout, stderr: process.stderr }, record);
  record.completed();
  clearInterval(keepAlive);
  exitIfLeaked();
}

/**
 * The process exits by itself unless the engine has leaked something. In that case this reports the leak and exits, so
 * that CI does not hang.
 */
function exitIfLeaked(): void {
  setTimeout(() => {
    reportLeakedResources();
    process.exit();
  }, 3000).unref();
}

import { resolveOwnModulesFast } from './cli/own-modules.ts';
import { keepWorkerHeapsSmall } from './cli/worker-heaps.ts';

keepWorkerHeapsSmall();
resolveOwnModulesFast();
const { runCommand } = await import('./cli/run.ts');

const words = process.argv.slice(2).join(' ');
// LevelDB and plug-ins take their file modes from the umask. `config init` is exempt: the example configuration has no
// secrets, and a service's user must be able to read it.
if (!/^config init( |$)/.test(words)) process.umask(0o077);

const stop = new AbortController();
let signals = 0;
for (const name of ['SIGINT', 'SIGTERM'] as const)
  process.on(name, () => {
    signals++;
    // a second signal exits immediately
    if (signals > 1) process.exit(130);
    stop.abort();
  });
// when the reader of stdout has exited (`| head`), a command may exit too, but a node must keep running. Neither may
// write the error to the broken pipe.
const isNode = /^(start|demo|cluster init|cluster join)( |$)/.test(words);
let hangupListener = (): void => {};
// sent by log rotation, `systemctl reload`, and a closing terminal: a node reloads its configuration and keeps running
if (isNode) process.on('SIGHUP', () => hangupListener());
// by default Node would open a debugger port
process.on('SIGUSR1', () => {});
process.stdout.on('error', () => {
  if (!isNode) process.exit(0);
});
// a broken log stream must not crash the node, and cannot be logged
process.stderr.on('error', () => {});

process.exitCode = await runCommand(process.argv.slice(2), {
  env: process.env,
  cwd: process.cwd(),
  stdin: process.stdin,
  out: (text) => process.stdout.write(text),
  error: (text) => process.stderr.write(text),
  isTerminal: process.stderr.isTTY,
  isOutputTerminal: process.stdout.isTTY,
  columns: process.stderr.columns,
  signal: stop.signal,
  onHangup: (listener) => {
    hangupListener = listener;
  },
});
// writes to a pipe are asynchronous, and `exit` would not wait for them
await Promise.all(
  [process.stdout, process.stderr].map((stream) => new Promise((resolve) => stream.write('', resolve))),
);
// handles that a plug-in left open must not keep a finished command alive
process.exit();

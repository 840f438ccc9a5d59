/** The main module of a test broker's process. */
import { mkdtempSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeError, RobustError } from '@robustmq/core/internal/cli';
import { resolveOwnModulesFast } from '../cli/own-modules.ts';
import type { Reply, Request } from './messages.ts';
import { removeDirectory } from './remove-directory.ts';
import type { TestNode } from './test-node.ts';

// The channel closes however the test process ends, even by SIGKILL.
for (const event of ['disconnect', 'SIGINT', 'SIGTERM', 'SIGHUP']) process.on(event, exit);
// a log line that is written after the test process has ended must not crash this process before it cleans up
process.stderr.on('error', () => {});
const directory = mkdtempSync(join(tmpdir(), 'robustmq-test-'));
if (!process.connected) exit();
send({ type: 'directory', path: directory });

resolveOwnModulesFast();
const loaded = import('./test-node.ts');
let node: TestNode | undefined;
let answered = Promise.resolve();
process.on('message', (request: Request) => {
  answered = answered.then(() => answer(request));
});

async function answer(request: Request): Promise<void> {
  try {
    if (request.type === 'start') node = await (await loaded).TestNode.create(join(directory, 'data'), request);
    const value = await node?.handle(request);
    // Node would write the cache at a normal exit, but this process is killed
    flushCompileCache();
    send({ type: 'result', value });
  } catch (error) {
    send({ type: 'error', message: describeError(error), ...(error instanceof RobustError && { code: error.code }) });
  }
}

function send(reply: Reply): void {
  // if the channel is broken, `disconnect` follows
  process.send?.(JSON.stringify(reply), undefined, undefined, () => {});
}

/** Replacing the process ends the node's threads, which could otherwise recreate the removed directory. */
function exit(): void {
  const remove = 'fs.rmSync(process.argv[1], { recursive: true, force: true })';
  try {
    process.execve?.(process.execPath, [process.execPath, '-e', remove, directory], process.env);
  } finally {
    // reached only on a system without `execve`, where `process.exit` would wait for the threads
    removeDirectory(directory);
    process.kill(process.pid, 'SIGKILL');
  }
}

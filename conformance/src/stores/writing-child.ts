/** Writes ever higher versions to the author's store until it is killed, and reports each one that was acknowledged. */
import { writeSync } from 'node:fs';
import nodeModule from 'node:module';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { connect, type Target } from './connect.ts';

export interface WriterStart {
  readonly module: string;
  readonly target: Target;
  readonly first: number;
  /** The process kills itself as soon as this version is acknowledged. */
  readonly last: number;
}

const REPORT_FD = 3;

process.once('disconnect', () => process.exit());
process.once('message', (start: WriterStart) =>
  write(start).catch((error: unknown) => {
    writeSync(process.stderr.fd, errorMessage(error));
    process.exit(1);
  }),
);

async function write({ module, target, first, last }: WriterStart): Promise<void> {
  const client = await connect((await import(module)).default, target);
  nodeModule.flushCompileCache?.(); // a killed process does not save it
  for (let version = first; version <= last; version++) {
    await client.writeVersion(version);
    writeSync(REPORT_FD, '.');
  }
  process.kill(process.pid, 'SIGKILL');
}

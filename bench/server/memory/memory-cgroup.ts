import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { BIN } from '../../../test/support/server-process.ts';

export interface MemoryCgroup extends AsyncDisposable {
  /** Starts a server in the cgroup. */
  readonly bin: string;
  /** How many processes the kernel has killed for lack of memory. */
  kills(): Promise<number>;
}

/** Creates a cgroup with a hard memory limit and no swap, as a container's runtime does. Needs root. */
export async function memoryCgroup(folder: string, limitBytes: number): Promise<MemoryCgroup> {
  const groups = await readFile('/proc/self/cgroup', 'utf8');
  const v1 = /^\d+:memory:(.*)$/m.exec(groups)?.[1];
  // in version 2, a cgroup that has processes cannot limit its children
  const parent = v1 === undefined ? dirname(/^0::(.*)$/m.exec(groups)?.[1] ?? '/') : join('memory', v1);
  const path = join('/sys/fs/cgroup', parent, basename(folder));
  const [limit, swap, events] =
    v1 === undefined
      ? ['memory.max', 'memory.swap.max', 'memory.events']
      : ['memory.limit_in_bytes', 'memory.swappiness', 'memory.oom_control'];
  await mkdir(path);
  await writeFile(join(path, limit), `${limitBytes}`);
  await writeFile(join(path, swap), '0');
  const bin = join(folder, 'robust-server');
  await writeFile(bin, `#!/bin/sh\necho $$ > '${path}/cgroup.procs' && exec '${BIN}' "$@"\n`, { mode: 0o755 });
  return {
    bin,
    kills: async () => Number(/^oom_kill (\d+)/m.exec(await readFile(join(path, events), 'utf8'))?.[1]),
    [Symbol.asyncDispose]: () => rmdir(path),
  };
}

/**
 * A cluster member process. `meta.ts` starts it with a directory, a port, the first member's address and the token
 * file.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { openRaftMeta, type RaftMetaOptions } from '@robustmq/meta';

export function memberOptions(data: string, port: number): Pick<RaftMetaOptions, 'dir' | 'alone' | 'host' | 'port'> {
  return { dir: join(data, 'raft'), alone: join(data, 'meta'), host: '127.0.0.1', port };
}

const [data, port, at, tokenFile] = process.argv.slice(2);
if (process.send !== undefined && data !== undefined && at !== undefined && tokenFile !== undefined) {
  const options = memberOptions(data, Number(port));
  await mkdir(options.alone, { recursive: true });
  await openRaftMeta({ ...options, logger: silentLogger, begin: { kind: 'join', at, tokenFile } });
  process.send('open');
  process.on('disconnect', () => process.exit());
}

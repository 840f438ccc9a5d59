import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Config, LoadConfigOptions } from '@robustmq/core/internal/config';
import type { Call } from './command.ts';

/** Loads the configuration from a command's flags and environment. */
export async function configure({ flags, io }: Call, options: Partial<LoadConfigOptions> = {}): Promise<Config> {
  // imported lazily, because it loads all of core
  const { nodeConfig } = await import('../node/node-config.ts');
  return nodeConfig({
    file: flags.get('config'),
    env: io.env,
    sets: flags.all('set'),
    data: flags.get('data'),
    cwd: io.cwd,
    ...options,
  });
}

/** No file is read unless it is named, which surprises those who have just written one. */
export function unusedFileWarnings({ file }: Config, cwd: string): string[] {
  const unused = file === undefined ? ['robust.yaml', 'robust.yml'].filter((name) => existsSync(join(cwd, name))) : [];
  return unused.map((name) => `${name} in this folder is not used. To use it, add -c ${name}`);
}

import type { Config, LoadConfigOptions } from '@robustmq/core/config';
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

import type { Config } from '@robustmq/core/config';
import { nodeConfig } from '../node/node-config.ts';
import type { Call } from './command.ts';

/** Loads the configuration from a command's flags and environment. */
export function configure({ flags, io }: Call): Promise<Config> {
  return nodeConfig({
    file: flags.get('config'),
    env: io.env,
    sets: flags.all('set'),
    data: flags.get('data'),
    cwd: io.cwd,
  });
}

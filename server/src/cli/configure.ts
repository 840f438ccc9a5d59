import type { Config } from '@robustmq/core/config';
import { nodeConfig } from '../node/node-config.ts';
import type { Call } from './verb.ts';

/** The configuration that a command's flags and environment ask for. */
export function configure({ flags, io }: Call): Promise<Config> {
  return nodeConfig({
    file: flags.get('config'),
    env: io.env,
    sets: flags.all('set'),
    data: flags.get('data'),
    cwd: io.cwd,
  });
}

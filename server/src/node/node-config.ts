import { type Config, type LoadConfigOptions, loadConfig } from '@robustmq/core/config';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from './plugins.ts';

/**
 * Loads a node's configuration, with the built-in engines and brokers. Without options the defaults apply.
 * @throws as `loadConfig`
 */
export function nodeConfig(options: Partial<LoadConfigOptions> = {}): Promise<Config> {
  const engines = FIRST_PARTY_ENGINES;
  return loadConfig({ env: {}, cwd: process.cwd(), engines, brokers: FIRST_PARTY_BROKERS, ...options });
}

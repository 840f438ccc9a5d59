import { RobustError } from '@robustmq/core';
import { type Config, type LoadConfigOptions, loadConfig } from '@robustmq/core/internal/config';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from './plugins.ts';

const OPTIONS = ['data', 'file', 'sets', 'env', 'cwd', 'engines', 'brokers', 'allowsUnfinishedEngines'];

/**
 * Loads a node's configuration, with the built-in engines and brokers. Without options the defaults apply.
 * @throws as `loadConfig`
 */
export async function nodeConfig(options: Partial<LoadConfigOptions> = {}): Promise<Config> {
  // a program in JavaScript may take the options for the configuration itself
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
  if (unknown !== undefined)
    throw new RobustError('USAGE', `nodeConfig has no option ${unknown}`, {
      hint: "Pass settings as { file: 'robust.yaml' }, or as { sets: ['PATH=VALUE'] }",
    });
  const engines = FIRST_PARTY_ENGINES;
  return await loadConfig({ env: {}, cwd: process.cwd(), engines, brokers: FIRST_PARTY_BROKERS, ...options });
}

import { type Config, configValues, Draft, type Json, type JsonObject } from '@robustmq/core/internal/config';
import { SECRET_MASK } from '@robustmq/core/internal/settings';
import type { AddedEnginesRow } from './rows.ts';
import { findTemplate, hasOwnDirectory, instantiate } from './templates.ts';

/**
 * The added instances as part of a configuration file. Each secret is a reference to an environment variable, such as
 * `${COLD_SECRET_ACCESS_KEY}`.
 */
export function exportEngines(config: Config, { instances, defaultEngine }: AddedEnginesRow): JsonObject {
  const masked = new Draft(configValues(config));
  const engines = instances.map((entry): [string, Json] => {
    const template = findTemplate(config, entry.use, entry.template);
    const settings = Object.keys(template.config).map((setting): [string, Json] => {
      if (setting === 'dir' && hasOwnDirectory(template))
        return [setting, String(instantiate(config, entry).config.dir)];
      const value = masked.get(['engineTemplates', template.name, setting]) ?? null;
      // a third-party engine may not have marked its secrets
      const mayBeSecret = template.source !== 'first-party' && typeof value !== 'number' && typeof value !== 'boolean';
      const isMasked = JSON.stringify(value).includes(SECRET_MASK);
      return [setting, isMasked || mayBeSecret ? `\${${variableOf(entry.name, setting)}}` : value];
    });
    return [entry.name, { use: template.use, ...Object.fromEntries(settings), ...entry.settings }];
  });
  return {
    engines: Object.fromEntries(engines),
    // an instance of the nodes' own files would make this one invalid
    ...(instances.some(({ name }) => name === defaultEngine) && { defaults: { engine: defaultEngine ?? null } }),
  };
}

function variableOf(instance: string, setting: string): string {
  // a variable's name cannot start with a digit
  return `${instance}_${setting}`.replace(/^(?=\d)|(?<=[a-z0-9])(?=[A-Z])|-/g, '_').toUpperCase();
}

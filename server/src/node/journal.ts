import type { EngineDefinition } from '@robustmq/core';
import type { Config, ConfiguredEngine } from '@robustmq/core/config';

const NAME = 'journal';

/** The journal of a cluster node: the configured one, or else a default instance. */
export async function journalOf({ engines }: Pick<Config, 'engines'>): Promise<ConfiguredEngine> {
  const known = engines.find((engine) => isJournal(engine) || engine.name === NAME);
  if (known !== undefined) return known;
  const { default: journal } = await import('@robustmq/engine-journal');
  const definition = journal as EngineDefinition; // it is opened with its own configuration type
  return { name: NAME, use: NAME, definition, source: 'first-party', config: {} };
}

/** False for a plug-in of that name. */
export function isJournal({ definition, source }: ConfiguredEngine): boolean {
  return source === 'first-party' && definition.name === NAME;
}

/**
 * The effective configuration in a cluster: new topics are stored in the journal, unless another default engine is
 * configured.
 */
export function withJournal(config: Config, journal: ConfiguredEngine): Config {
  const { engines, policy, draft } = config;
  const isExplicit = draft.exactOrigin(['defaults', 'engine']).kind !== 'default';
  return {
    ...config,
    engines: engines.some(({ name }) => name === journal.name) ? engines : [...engines, journal],
    policy: isExplicit ? policy : { ...policy, defaults: { ...policy.defaults, engine: journal.name } },
  };
}

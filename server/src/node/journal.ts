import type { EngineDefinition, Meta } from '@robustmq/core';
import type { Config, ConfiguredEngine } from '@robustmq/core/internal/config';

const NAME = 'journal';

/**
 * The journal that a node runs, if any.
 * @param isMember whether the node is part of a Raft cluster
 * @param isInUse whether Meta lists segments of the journal
 */
export async function journalToRun(
  config: Config,
  isMember: boolean,
  isInUse: () => Promise<boolean>,
): Promise<ConfiguredEngine | undefined> {
  const isInCluster = isMember || config.meta.use === 'etcd';
  return isInCluster && (wantsJournal(config) || (await isInUse())) ? journalOf(config) : undefined;
}

/** The journal of a cluster node: the configured one, or else a default instance. */
export async function journalOf({ engines }: Pick<Config, 'engines'>): Promise<ConfiguredEngine> {
  const known = engines.find((engine) => isJournal(engine) || engine.name === NAME);
  if (known !== undefined) return known;
  const { default: journal } = await import('@robustmq/engine-journal');
  const definition = journal as EngineDefinition; // it is opened with its own configuration type
  return { name: NAME, use: NAME, definition, source: 'first-party', config: {} };
}

/**
 * Whether the configuration gives a cluster's node a journal. On etcd, nodes whose default engine is a shared store
 * need no disks, and two of them survive the loss of one. The journal would take the internal topics, and need both.
 */
export function wantsJournal(config: Config): boolean {
  return config.meta.use !== 'etcd' || !setsDefaultEngine(config);
}

/** A journal that holds records must stay open, whatever the default engine has become. */
export async function isJournalInUse(meta: Meta): Promise<boolean> {
  return (await meta.list({ prefix: `engines/${NAME}/segment/`, limit: 1 })).entries.length > 0;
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
  const { engines, policy } = config;
  return {
    ...config,
    engines: engines.some(({ name }) => name === journal.name) ? engines : [...engines, journal],
    policy: setsDefaultEngine(config) ? policy : { ...policy, defaults: { ...policy.defaults, engine: journal.name } },
  };
}

function setsDefaultEngine({ draft }: Config): boolean {
  return draft.exactOrigin(['defaults', 'engine']).kind !== 'default';
}

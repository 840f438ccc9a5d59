/** Applies the `engines` section of a changed configuration to a running node. */
import type { Config, ConfiguredEngine } from '@robustmq/core/internal/config';
import { isSameEngine, type NodeEngines, withRotatedSettings } from './node-engines.ts';
import { type ProbeContext, probeStore } from './probe-store.ts';

/**
 * Opens new instances and applies rotated credentials, after all of their stores have passed a probe.
 * @param accept runs once the new instances are open. If it throws, they are closed again and nothing is rotated
 */
export async function reloadEngines(
  engines: NodeEngines,
  config: Pick<Config, 'engines'>,
  context: ProbeContext,
  accept: () => Promise<void>,
): Promise<void> {
  const applicable = config.engines.filter((wanted) => canApply(engines.get(wanted.name), wanted));
  for (const engine of applicable) await probeStore(engine, context);
  const fresh = applicable.filter(({ name }) => engines.get(name) === undefined);
  try {
    for (const engine of fresh) await engines.add(engine);
    await accept();
  } catch (error) {
    for (const { name } of fresh) await engines.remove(name);
    throw error;
  }
  for (const engine of applicable) {
    const isNew = fresh.includes(engine);
    if (!isNew) engines.rotate(engine);
    context.logger.info({ engine: engine.name }, isNew ? 'opened an engine instance' : 'rotated the credentials');
  }
}

/** Whether the open instances are the wanted ones, with the same settings. */
export function hasExactly(engines: NodeEngines, wanted: readonly ConfiguredEngine[]): boolean {
  const isWanted = (open: ConfiguredEngine): boolean =>
    wanted.some((one) => one.name === open.name && isSameEngine(open, one));
  return engines.all.length === wanted.length && engines.all.every(isWanted);
}

function canApply(open: ConfiguredEngine | undefined, wanted: ConfiguredEngine): boolean {
  // the health checks of a node cover only the replicated engines that it started with
  if (open === undefined) return wanted.definition.capabilities.durability !== 'quorum';
  return !isSameEngine(open, withRotatedSettings(open, wanted));
}

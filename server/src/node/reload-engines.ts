/** Applies the `engines` section of a changed configuration to a running node. */
import type { Config, ConfiguredEngine } from '@robustmq/core/config';
import { isSameEngine, type NodeEngines, withRotatedSettings } from './node-engines.ts';
import { type ProbeContext, probeStore } from './probe-store.ts';

/**
 * Opens new instances and applies rotated credentials, after all of their stores have passed a probe.
 * @returns false if other changes need a restart
 */
export async function reloadEngines(
  engines: NodeEngines,
  config: Pick<Config, 'engines'>,
  context: ProbeContext,
): Promise<boolean> {
  const applicable = config.engines.filter((wanted) => canApply(engines.get(wanted.name), wanted));
  for (const engine of applicable) await probeStore(engine, context);
  for (const engine of applicable) {
    const isNew = engines.get(engine.name) === undefined;
    if (isNew) await engines.add(engine);
    else engines.rotate(engine);
    context.logger.info({ engine: engine.name }, isNew ? 'opened an engine instance' : 'rotated the credentials');
  }
  const isConfigured = (open: ConfiguredEngine): boolean =>
    config.engines.some((wanted) => wanted.name === open.name && isSameEngine(open, wanted));
  return engines.all.length === config.engines.length && engines.all.every(isConfigured);
}

function canApply(open: ConfiguredEngine | undefined, wanted: ConfiguredEngine): boolean {
  // the health checks of a node cover only the replicated engines that it started with
  if (open === undefined) return wanted.definition.capabilities.durability !== 'quorum';
  return !isSameEngine(open, withRotatedSettings(open, wanted));
}

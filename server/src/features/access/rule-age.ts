import type { Access } from '@robustmq/broker-common/internal/access';
import { Loop } from '@robustmq/core/internal/runtime';
import type { AccessValues } from '@robustmq/core/internal/settings';
import type { NodeParts } from '../../node/node-parts.ts';

const CHECK_INTERVAL_MS = 1000;
const DEFAULT_MAX_AGE_MS = 15 * 60_000;
const WARNING = { code: 'RULES_OUTDATED', where: 'access.maxRuleAgeMs', detail: 'this isolated node refuses clients' };

/** An isolated node does not learn of revocations, so after a while it stops serving the topics on its own disk too. */
export function limitRuleAge(access: Access, settings: () => AccessValues, parts: NodeParts): void {
  const { machineClock: clock, logger, readiness, shutdown } = parts;
  const store = access.store;
  let currentAt = clock.monotonic();
  const round = async (): Promise<void> => {
    const now = clock.monotonic();
    const { maxRuleAgeMs = DEFAULT_MAX_AGE_MS } = settings();
    const hasRevocableRights = store.anonymous !== 'admin' || !store.hasNoUsers;
    if (!hasRevocableRights || readiness.storage?.placement.isIsolated() !== true) currentAt = now;
    store.isOutdated = now - currentAt > maxRuleAgeMs;
  };
  const loop = new Loop({ name: 'rule age', intervalMs: CHECK_INTERVAL_MS, clock, logger, round });
  loop.start();
  shutdown.add(loop.name, () => loop.stop());
  readiness.warningSources.push(() => (store.isOutdated ? [WARNING] : []));
}

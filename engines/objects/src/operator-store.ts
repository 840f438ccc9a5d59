import { type ArchiveContext, noopMetrics } from '@robustmq/core';
import type { ObjectBackend } from './backend.ts';
import { MARKER_OBJECT } from './keys.ts';
import type { ObjectSettings } from './settings.ts';
import { RequestBudget } from './store/budget.ts';
import { Meter } from './store/meter.ts';
import { RetryingStore } from './store/retrying.ts';

/** Creates a store for operator commands. It has no request budget, which only applies to a running instance. */
export function operatorStore(ctx: ArchiveContext<ObjectSettings>, backend: ObjectBackend): RetryingStore {
  const { config: settings, clock, random } = ctx;
  return new RetryingStore({
    store: backend.store,
    settings,
    hints: backend.hints,
    budget: new RequestBudget({}, clock),
    meter: new Meter('archive', noopMetrics, settings.prices, () => {}),
    clock,
    random,
    isConditional: () => false,
    checkKey: () => `${settings.prefix}${MARKER_OBJECT}`,
    health: () => {},
  });
}

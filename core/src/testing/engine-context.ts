import type { EngineContext } from '../engine/context.ts';

/** What `openInstance` adds to a context, for tests that open an engine directly. Spread it first. */
export const ENGINE_CONTEXT_DEFAULTS: Pick<EngineContext, 'currentConfig' | 'isGone' | 'registeredNodes' | 'traits'> = {
  traits: {},
  isGone: async () => false,
  registeredNodes: async () => [],
  currentConfig(this: Pick<EngineContext, 'config'>) {
    return Object(this.config);
  },
};

import type { EngineContext } from '@robustmq/core';

/**
 * Returns the name of the simulated storage service (the medium) behind an engine instance. It is stored in Meta so
 * that all nodes use the same service.
 */
export async function mediumName({ meta, random }: Pick<EngineContext, 'meta' | 'random'>): Promise<string> {
  for (;;) {
    const found = await meta.get('medium');
    if (found !== undefined) return Buffer.from(found.value).toString();
    const guards = [{ key: 'medium', revision: 0 }];
    await meta.commit({ id: random.uuid(), guards, puts: [{ key: 'medium', value: Buffer.from(random.uuid()) }] });
  }
}

import type { Schemas } from '@robustmq/broker-common/internal/schemas';

/** Keeps what is known about a source's schema ids, since its registry may no longer be there to ask. */
export async function copyIdComparisons(schemas: Schemas, from: string, to: string): Promise<void> {
  const registry = await schemas.registry();
  const catalog = await registry.catalog();
  for (const id of registry.ids.all()) {
    const [stored, isSame] = [catalog.find(id), registry.ids.isSameAt(id, from)];
    if (stored !== undefined && isSame !== undefined && registry.ids.isSameAt(id, to) === undefined)
      await registry.setSameAt(stored, to, isSame);
  }
}

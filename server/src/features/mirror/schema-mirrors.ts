import type { Schemas } from '@robustmq/broker-common/internal/schemas';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { SchemaMirror, type SchemaMirrorOptions } from './schema-mirror.ts';

/** By source. */
export type SchemaMirrors = ReadonlyMap<string, SchemaMirror>;

/** Lets our registry consult those of the sources. Waits for Meta, and does not start the mirrors. */
export async function attachSchemaMirrors(
  schemas: Schemas,
  sources: readonly SourceConfig[],
  options: Pick<SchemaMirrorOptions, 'storage' | 'clock' | 'logger' | 'node' | 'nodes'>,
): Promise<SchemaMirrors> {
  const registry = await schemas.registry();
  const mirrors = new Map<string, SchemaMirror>();
  for (const source of sources)
    if (source.schemaRegistry !== undefined)
      mirrors.set(source.name, new SchemaMirror({ ...options, source, from: source.schemaRegistry, registry }));
  const all = [...mirrors.values()];
  // we do not know which ids their records use, even after the promotion
  const hasUnseenRegistry = (): boolean => {
    const origins = [...options.storage.topics()].flatMap(({ mirror, promoted }) => (mirror ?? promoted)?.source ?? []);
    const names = new Set([...sources.map(({ name }) => name), ...origins]);
    return [...names].some((name) => !mirrors.has(name) && !registry.ids.hasCompared(name));
  };
  registry.ids.sources = {
    isAnyFollowed: () => all.some(({ isFollowed }) => isFollowed) || hasUnseenRegistry(),
    compare: async (id, source) => mirrors.get(source)?.compare(id),
    async copy(wanted) {
      await Promise.all(all.map((one) => one.copy(wanted)));
    },
  };
  return mirrors;
}

/** Fits the settings of a restored topic to the engine instances of its new cluster. Pure. */
import type { EngineInfo } from '../engine/instance.ts';
import { type ArchiveTier, NO_ARCHIVE, type TopicSettings } from '../topic.ts';
import { NO_TABLE, TABLE_DIRECTORY, tableSettingsOf } from './tables/settings.ts';
import { maxBatchBytesOf } from './tiers.ts';

type Engines = ReadonlyMap<string, EngineInfo>;

/** Gives up what the instances cannot provide. The caller has chosen `engine` among them. */
export function usableSettings(settings: TopicSettings, engines: Engines): TopicSettings {
  const { engine, archive, table, maxMessageBytes } = settings;
  const to = archive.to !== engine && engines.has(archive.to) ? archive.to : NO_ARCHIVE;
  const store = tableSettingsOf(settings)?.to ?? TABLE_DIRECTORY;
  const hasStore = store === TABLE_DIRECTORY || engines.get(store)?.definition.tableLocation !== undefined;
  const usable = {
    ...settings,
    archive: { ...archive, to, ...(archive.tiers && { tiers: usableColderTiers(settings, engines) }) },
    // retention would wait forever for a table that cannot be written
    ...(!hasStore && { table: { ...table, to: NO_TABLE } }),
  };
  return { ...usable, maxMessageBytes: Math.min(maxMessageBytes, maxBatchBytesOf(usable, engines)) };
}

/** Each instance is available and used once, and the ages increase. */
function usableColderTiers({ engine, archive }: TopicSettings, engines: Engines): ArchiveTier[] {
  const usable: ArchiveTier[] = [];
  for (const tier of archive.tiers ?? []) {
    const isUsed = [engine, archive.to, ...usable.map(({ to }) => to)].includes(tier.to);
    if (engines.has(tier.to) && !isUsed && tier.after > (usable.at(-1)?.after ?? archive.within ?? archive.after))
      usable.push(tier);
  }
  return usable;
}

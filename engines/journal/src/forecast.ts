import { type EngineForecast, type ForecastLoad, storageForecast } from '@robustmq/core';
import { retainedBytes } from '@robustmq/core/internal/engine';
import { DEFAULT_SETTINGS, type JournalSettings, replicasOf, writeQuorumOf } from './settings.ts';

/** The disks that a load needs, and what the shards' owners send to replicas in other zones. */
export function forecast(config: Partial<JournalSettings>, load: ForecastLoad): EngineForecast {
  const settings = { ...DEFAULT_SETTINGS, ...config };
  const { walFileBytes, walFiles, prices } = settings;
  const topic = load.engineSettings ?? {};
  const { nodes, zones } = load.cluster ?? { nodes: load.nodes, zones: 1 };
  const copies = Math.min(replicasOf(settings, topic), nodes);
  const logBytes = Math.max(copies, load.nodes) * walFiles * walFileBytes;
  return {
    ...storageForecast(copies * retainedBytes(load) + logBytes, prices.perGbMonth),
    writeQuorum: writeQuorumOf(settings, topic, nodes),
    crossZoneBytesPerSecond: (copies - copiesInOwnersZone(copies, nodes, zones)) * load.bytesPerSecond,
  };
}

/** The average over all owners. An owner keeps a copy, and `placement.ts` spreads the copies evenly over the zones. */
function copiesInOwnersZone(copies: number, nodes: number, zones: number): number {
  if (copies < nodes) return Math.max(1, copies / zones);
  // every node has a copy, and some zones have one node more than the others
  const smallZone = Math.floor(nodes / zones);
  return smallZone + ((nodes % zones) * (smallZone + 1)) / nodes;
}

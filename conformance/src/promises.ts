import type { EngineDefinition } from '@robustmq/core';
import type { Check, Requirement } from './check.ts';
import { abortChecks } from './checks/aborts.ts';
import { acceptedLossChecks } from './checks/accepted-loss.ts';
import { agingChecks } from './checks/aging.ts';
import { atomicityChecks } from './checks/atomicity.ts';
import { blobChecks } from './checks/blobs.ts';
import { boundChecks } from './checks/bounds.ts';
import { capabilityChecks } from './checks/capabilities.ts';
import { chainChecks } from './checks/chains.ts';
import { checkpointChecks } from './checks/checkpoints.ts';
import { compactionChecks } from './checks/compaction.ts';
import { crashPointChecks } from './checks/crash-points.ts';
import { deletionChecks } from './checks/deletion.ts';
import { durabilityChecks } from './checks/durability.ts';
import { errorReplyChecks } from './checks/error-replies.ts';
import { failingChecks } from './checks/failing.ts';
import { fencingChecks } from './checks/fencing.ts';
import { fullDiskChecks } from './checks/full-disks.ts';
import { ingestChecks } from './checks/ingest.ts';
import { ioFaultChecks } from './checks/io-faults.ts';
import { isolationChecks } from './checks/isolation.ts';
import { lateAnswerChecks } from './checks/late-answers.ts';
import { leakChecks } from './checks/leaks.ts';
import { limitChecks } from './checks/limits.ts';
import { mediaChecks } from './checks/media.ts';
import { modelChecks } from './checks/model.ts';
import { multiplexingChecks } from './checks/multiplexing.ts';
import { nodeChecks } from './checks/nodes.ts';
import { orderChecks } from './checks/order.ts';
import { ownFileChecks } from './checks/own-files.ts';
import { processChecks } from './checks/process.ts';
import { producerChecks } from './checks/producers.ts';
import { quietChecks } from './checks/quiet.ts';
import { raceChecks } from './checks/races.ts';
import { readChecks } from './checks/reads.ts';
import { recoveryChecks } from './checks/recovery.ts';
import { rollingChecks } from './checks/rolling.ts';
import { scaleChecks } from './checks/scale.ts';
import { sealingChecks } from './checks/sealing.ts';
import { sharedStoreChecks } from './checks/shared-store.ts';
import { shelfChecks } from './checks/shelves.ts';
import { timestampChecks } from './checks/timestamps.ts';
import { tornTailChecks } from './checks/torn-tails.ts';
import { upkeepChecks } from './checks/upkeep.ts';
import { visibilityChecks } from './checks/visibility.ts';
import { waitingChecks } from './checks/waiting.ts';
import { keyValueChecks } from './stores/key-value-checks.ts';
import { objectChecks } from './stores/object-checks.ts';
import { declaredStore } from './stores/ports.ts';

export const checks: readonly Check[] = [
  ...orderChecks,
  ...atomicityChecks,
  ...durabilityChecks,
  ...visibilityChecks,
  ...fencingChecks,
  ...recoveryChecks,
  ...ingestChecks,
  ...readChecks,
  ...timestampChecks,
  ...sealingChecks,
  ...deletionChecks,
  ...multiplexingChecks,
  ...limitChecks,
  ...leakChecks,
  ...capabilityChecks,
  ...producerChecks,
  ...chainChecks,
  ...crashPointChecks,
  ...ioFaultChecks,
  ...tornTailChecks,
  ...modelChecks,
  ...processChecks,
  ...isolationChecks,
  ...raceChecks,
  ...waitingChecks,
  ...fullDiskChecks,
  ...mediaChecks,
  ...upkeepChecks,
  ...boundChecks,
  ...quietChecks,
  ...nodeChecks,
  ...rollingChecks,
  ...failingChecks,
  ...abortChecks,
  ...shelfChecks,
  ...blobChecks,
  ...lateAnswerChecks,
  ...scaleChecks,
  ...agingChecks,
  ...checkpointChecks,
  ...compactionChecks,
  ...acceptedLossChecks,
  ...sharedStoreChecks,
  ...errorReplyChecks,
  ...ownFileChecks,
].sort((a, b) => (a.id < b.id ? -1 : 1));

/** Including the checks of both short interfaces. */
export const allChecks: readonly Check[] = [...keyValueChecks, ...objectChecks, ...checks];

/** The checks of the short interface that the engine is built on, if any. */
export function storeChecksOf(definition: EngineDefinition): readonly Check[] {
  const store = declaredStore(definition);
  if (store === undefined) return [];
  return store.kind === 'key-value' ? keyValueChecks : objectChecks;
}

/** The checks of a whole run for this engine, in order. */
export function checksOf(definition: EngineDefinition): readonly Check[] {
  return [...storeChecksOf(definition), ...checks];
}

/** Every promise that is checked, with the reason for it. */
export const promises: readonly (Requirement & { readonly subject: Check['subject'] })[] = checks.map(
  ({ id, level, area, promise, why, subject }) => ({ id, level, area, promise, why, subject }),
);

/**
 * Retired ids, each mapped to the check that now covers it. They are never reused. Guarantees that no engine can break
 * are covered by core's own tests.
 */
const RETIRED_IDS: ReadonlyMap<string, string> = new Map([
  ['SHARD-045', 'SHARD-041'],
  ...['150', '151', '282', '283', '284'].map((id) => [`SHARD-${id}`, 'SHARD-152'] as const),
  ...['211', '212', '213', '214', '274', '288'].map((id) => [`SHARD-${id}`, 'SHARD-210'] as const),
]);

/** Maps retired ids to their replacements, so that old ids keep working. */
export function currentIds(ids: readonly string[]): string[] {
  return [...new Set(ids.map((id) => RETIRED_IDS.get(id) ?? id))];
}

export const retiredIds: readonly string[] = [...RETIRED_IDS.keys()];

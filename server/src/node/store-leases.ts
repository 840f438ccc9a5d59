/** The steps of a node's startup that keep a copy or a backup of it from changing the original's stores. */
import { hostname } from 'node:os';
import { valueService } from '@robustmq/broker-common/internal/state';
import { type ArchiveReader, describeError, type Meta, type SegmentRead, type TopicPolicy } from '@robustmq/core';
import { openArchive } from '@robustmq/core/internal/archive';
import { markHistory } from '@robustmq/core/internal/cluster';
import { StoreLeases, type TakenBackup } from '@robustmq/core/internal/engine';
import {
  type ChunkQuery,
  type ClusterAccess,
  inspectSegment,
  type ResumedStore,
  readChunk,
  resumeFromBackup,
  type SegmentQuery,
} from '@robustmq/core/internal/recovery';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { CommonContext } from './feature-steps.ts';
import type { NodeEngines } from './node-engines.ts';
import type { NodeParts } from './node-parts.ts';
import { findOwnFolder, manifestOf } from './own-folder.ts';
import { placeOf } from './place.ts';

type TakeOverContext = CommonContext & { readonly policy: TopicPolicy };

export async function startStoreLeases(parts: NodeParts, meta: Meta): Promise<StoreLeases> {
  const { config, machineClock: clock, random, logger, nodeId: node } = parts;
  const takeOverBefore = Date.parse(config.node.takeOverStoresBefore ?? '') || undefined;
  const place = await placeOf(parts);
  const host = hostname();
  const leases = new StoreLeases({ meta, node, place, host, takeOverBefore, clock, random, logger });
  parts.services.add(leases);
  parts.readiness.warningSources.push(() => leases.warnings());
  parts.shutdown.addStorageClient('the leases of stores', () => leases.close());
  return leases;
}

/** Must run between the start of the engines and that of the storage. */
export async function takeOverStores(parts: NodeParts, common: TakeOverContext, engines: NodeEngines): Promise<void> {
  // an added instance that does not open leaves the node running, but a copy must not serve
  const leases = parts.services.get(StoreLeases);
  if (leases.refusal !== undefined) throw leases.refusal;
  if (parts.config.node.takeOverStoresBefore === undefined) return;
  const { nodeId, clusterId, links } = parts;
  // the end of an open segment is known only to the nodes that store it
  const service = valueService<SegmentQuery, SegmentQuery['row']>(links?.nodes, 'takeover.segments');
  const chunks = valueService<ChunkQuery, SegmentRead>(links?.nodes, 'takeover.chunks');
  const access = { ...common, nodeId, engines: engines.instances };
  const peers = links && { inspectOn: service.call.bind(service), readOn: chunks.call.bind(chunks) };
  const finish = async (): Promise<void> => {
    const members = (await parts.member?.status())?.members.map(({ id }) => id);
    const stopServing = service.serve((query) => inspectSegment(access, query));
    const stopReading = chunks.serve((query) => readChunk(access, query));
    return leases
      .finishTakeOver((backup) => resume({ ...access, ...peers, ...backup, clusterId, members }, engines))
      .finally(stopServing)
      .finally(stopReading);
  };
  await parts.steps.run(
    'the stores and nodes that node.takeOverStoresBefore waits for',
    () => links?.beforeStorage(common.meta, finish) ?? finish(),
  );
}

/** A copy would hand out offsets that the original has used. */
export function failIfCopy({ services, readiness }: NodeParts, storage: InternalStorage): void {
  services.get(StoreLeases).onLateRefusal((error) => {
    storage.services.fences.permanent = error;
    readiness.fail(describeError(error));
  });
}

async function resume(
  common: TakeOverContext &
    ClusterAccess &
    TakenBackup & { clusterId: string | undefined; members: number[] | undefined },
  engines: NodeEngines,
): Promise<void> {
  await using readers = new AsyncDisposableStack();
  const stores: ResumedStore[] = [];
  for (const { name: instance, definition, config } of engines.all) {
    const incarnation = engines.instances.get(instance)?.engine.incarnation;
    if (definition.openArchive === undefined || incarnation === undefined) continue;
    const open = (cluster: string): Promise<ArchiveReader> =>
      openArchive(definition, instance, { ...common, config, cluster });
    const reader = readers.adopt(await open(incarnation), (opened) => opened.close());
    const manifest = await manifestOf(reader, instance);
    if (manifest !== undefined) {
      stores.push({ instance, incarnation, reader, manifest });
      continue;
    }
    // if the instance is newer than the backup, the original has used another folder
    const found = await findOwnFolder((await reader.clusters?.()) ?? [], {
      instance,
      open,
      isOwn: (theirs) => theirs.instance === instance && theirs.cluster === common.clusterId,
      onUnidentified: (folder, err) =>
        common.logger.warn({ folder, err }, 'this folder is skipped: no readable manifest names its cluster'),
    });
    if (found === undefined) continue;
    readers.adopt(found.reader, (opened) => opened.close());
    stores.push({ instance, incarnation, ...found });
  }
  await markHistory(common.meta, common.random);
  const topics = await resumeFromBackup({ ...common, stores });
  if (topics.length > 0)
    common.logger.warn(
      { topics },
      'these archived topics are not restored: the backup lacks their engines, or has their names',
    );
}

/** Checks what a restore would miss. The live node with the lowest id does so for the whole cluster. */

import { type ArchiveReader, StorageError } from '@robustmq/core';
import { openArchive, type RestoreCheck } from '@robustmq/core/internal/archive';
import { StoreLeases } from '@robustmq/core/internal/engine';
import { errorMessage, Loop } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { AdminContext } from '../../admin/context.ts';
import { notReady } from '../../admin/errors.ts';
import type { OpenNode } from '../../node/feature-steps.ts';
import type { NodeParts } from '../../node/node-parts.ts';

const ROUND_MS = 3_600_000;
/** The status of the backup needs a result soon after a start or a failover. Checks still run once a day. */
const BACKUP_ROUND_MS = 5000;
/** Longer than the other node waits for its check. */
const CALL_TIMEOUT_MS = 13_000;

/** @returns a function that requests a check */
export function storeChecks(context: AdminContext, parts: NodeParts): () => Promise<RestoreCheck> {
  let request = (): Promise<RestoreCheck> => Promise.reject(notReady());
  const restoreCheck = (): Promise<RestoreCheck> => request();
  const checker = (): number =>
    Math.min(
      parts.nodeId,
      ...context
        .storage()
        .placement.nodes()
        .map(({ id }) => id),
    );
  context.reports.serve(context, { restoreCheck });
  parts.featureSteps.push({
    prepare(node) {
      const checks = servicesOf(node.storage).restoreChecks;
      const stop = new AbortController();
      const open = (name: string, signal: AbortSignal) => openStore(node, name, AbortSignal.any([signal, stop.signal]));
      const round = async (): Promise<void> => {
        if (parts.readiness.phase !== 'running') return;
        return checker() === parts.nodeId ? checks.round(open) : checks.standBy();
      };
      const intervalMs = parts.config.snapshots?.every === undefined ? ROUND_MS : BACKUP_ROUND_MS;
      const loop = new Loop({ ...node.common, name: 'restore checks', intervalMs, round });
      request = () => checks.request(open);
      parts.services.get(StoreLeases).onEvent = (event) => {
        if (checks.repeatAfter(event)) loop.run();
      };
      loop.start();
      parts.shutdown.addStorageClient('restore checks', async () => {
        stop.abort();
        void loop.stop(); // a check may end at any point, so a hung store need not delay the stop
      });
    },
  });
  return () =>
    context.reports
      .one(checker(), restoreCheck, undefined, CALL_TIMEOUT_MS)
      .catch((error: unknown) => ({ topics: [], error: { message: errorMessage(error) } }));
}

async function openStore({ engines, common }: OpenNode, name: string, signal: AbortSignal): Promise<ArchiveReader> {
  const engine = engines.get(name);
  const cluster = engines.instances.get(name)?.engine.incarnation;
  if (engine === undefined || cluster === undefined)
    throw new StorageError('ENGINE_UNKNOWN', `the engine instance ${name} is not open`);
  const reader = await openArchive(engine.definition, name, { ...common, config: engine.config, cluster, signal });
  const close = (): Promise<void> => reader.close().catch(() => {}); // it has written nothing
  if (signal.aborted) await close();
  signal.throwIfAborted();
  signal.addEventListener('abort', close, { once: true });
  return reader;
}

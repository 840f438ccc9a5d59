/** Loads the tables package once the cluster has a table. Until then, the node only watches for one. */
import type { Schemas } from '@robustmq/broker-common/internal/schemas';
import { followTopics } from '@robustmq/broker-common/internal/topics';
import { describeError, StorageError } from '@robustmq/core';
import { StoreLeases } from '@robustmq/core/internal/engine';
import { Backoff, errorMessage, type Problem, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { TABLE_HOLD, TABLE_ROWS, TABLES_DEFAULTS, tableSettingsOf } from '@robustmq/core/internal/settings';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { TableStores, Tables } from '@robustmq/tables';
import { TABLES } from '../../memory/pool-settings.ts';
import type { CommonContext } from '../../node/feature-steps.ts';
import type { NodeEngines } from '../../node/node-engines.ts';
import type { NodeParts } from '../../node/node-parts.ts';
import { TableService } from './table-lookup.ts';

export interface TableParts {
  readonly common: CommonContext;
  readonly storage: InternalStorage;
  readonly schemas: Schemas;
  readonly engines: NodeEngines;
}

const FIRST_RETRY_MS = 500;
const MAX_RETRY_MS = 15_000;
const DELETION_WAIT_MS = 20_000;

export interface TablesStart {
  /** Resolves when the tables have opened, or the node stops. */
  readonly opening: Promise<void>;
  readonly signal: AbortSignal;
}

/**
 * Owns the tables' hold until they open, and makes the topic changes that may concern a table wait. The Admin API
 * serves before the tables start, and the first topic with a table may be deleted before they have opened.
 * @returns the function to call with the result of {@link startTables}
 */
export function holdTopicChanges(common: CommonContext, { services }: InternalStorage): (start: TablesStart) => void {
  let isStarted = false;
  const { promise: started, resolve: release } = Promise.withResolvers<TablesStart>();
  const waitForStart = async (): Promise<TablesStart> => {
    if (await settlesWithin(common.clock, DELETION_WAIT_MS, started)) return await started;
    throw new StorageError('NODE_DOWN', 'the node is still starting; try again later');
  };
  const successor = services.holds.register(TABLE_HOLD, {
    from: () => 0,
    async beforeCreate(name) {
      if (isStarted || !(await hasTables(common))) return;
      await waitForStart();
      await successor()?.beforeCreate(name);
    },
    async deleteWhenRead(topic, remove) {
      if (tableSettingsOf(topic.settings) === undefined) return await remove();
      const { opening, signal } = await waitForStart();
      await settlesWithin(common.clock, DELETION_WAIT_MS, opening);
      signal.throwIfAborted();
      const tables = successor();
      if (tables !== undefined) return await tables.deleteWhenRead(topic, remove);
      throw new StorageError(
        'BACKPRESSURE',
        `topic ${topic.name} was not deleted, because the node cannot open its table`,
        {
          hint: `Try again later. To give up any uncopied rows, first run: robust-server topic alter ${topic.name} --table-to none`,
        },
      );
    },
  });
  return (start) => {
    isStarted = true;
    release(start);
  };
}

/** If tables exist, waits for the first attempt to open them, so that a node that has started lists them. */
export async function startTables(parts: NodeParts, given: TableParts): Promise<TablesStart> {
  const { clock, logger } = given.common;
  const service = parts.services.get(TableService);
  const stopping = new AbortController();
  const { signal } = stopping;
  // without a lease from the start, a copy of this node that creates the first table would own the directory
  const stores = parts.config.tables?.dir === undefined ? undefined : await openStores(parts, given);
  let failure: readonly Problem[] = [];
  const attempt = async (): Promise<void> => {
    try {
      service.tables = await load(parts, given, stores ?? (await openStores(parts, given)));
    } catch (error) {
      const detail = `the tables cannot be opened: ${errorMessage(error)}`;
      failure = [{ code: 'TABLE_FAILING', where: 'tables', detail }];
      if (!signal.aborted) logger.warn({ err: error }, 'the tables cannot be opened; retrying');
    }
  };
  const retry = async (): Promise<void> => {
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    while (service.tables === undefined && failure.length > 0 && !signal.aborted) {
      await sleep({ clock, signal }, backoff.next());
      if (!signal.aborted) await attempt();
    }
  };
  let opening = Promise.resolve();
  parts.readiness.warningSources.push(() => service.tables?.warnings() ?? failure);
  parts.shutdown.addStorageClient('tables', async () => {
    stopping.abort();
    await opening;
    try {
      await service.tables?.catchUp?.({
        timeoutMs: parts.config.node.drainTimeoutMs,
        signal: given.common.signal,
        isCluster: parts.links !== undefined,
        isVolatile: (instance) => given.engines.instances.get(instance)?.capabilities.durability === 'none',
      });
    } finally {
      await service.tables?.close();
    }
  });

  const hasRows = await hasTables(given.common);
  if (signal.aborted) return { opening, signal };
  const first = hasRows ? attempt() : waitForTable(given, signal).then((exists) => (exists ? attempt() : undefined));
  opening = first.then(retry);
  if (hasRows) await first;
  return { opening, signal };
}

/**
 * Resolves to true when a topic gets the setting or a table gets a row, and to false when the node stops. A row can
 * come first if another node has different topic rules.
 */
async function waitForTable({ common, storage }: TableParts, stopping: AbortSignal): Promise<boolean> {
  const found = new AbortController();
  const signal = AbortSignal.any([stopping, found.signal]);
  await Promise.all([
    followTopics({ ...common, storage }, { signal, retryMs: FIRST_RETRY_MS }, ({ topic }) => {
      if (tableSettingsOf(topic.settings) !== undefined) found.abort();
    }),
    watchRows(common, signal, () => found.abort()),
  ]);
  return found.signal.aborted && !stopping.aborted;
}

async function hasTables({ meta }: CommonContext): Promise<boolean> {
  return (await meta.list({ prefix: TABLE_ROWS, limit: 1 })).entries.length > 0;
}

async function watchRows({ meta, clock }: CommonContext, signal: AbortSignal, onRow: () => void): Promise<void> {
  while (!signal.aborted)
    try {
      const { entries, revision } = await meta.list({ prefix: TABLE_ROWS, limit: 1 });
      if (entries.length > 0) return onRow();
      for await (const events of meta.watch({ prefix: TABLE_ROWS, from: revision, signal }))
        if (events.length > 0) return onRow();
      return;
    } catch {
      // the node's status already reports an unavailable Meta
      await sleep({ clock, signal }, MAX_RETRY_MS);
    }
}

async function openStores(parts: NodeParts, { common, storage, engines }: TableParts): Promise<TableStores> {
  const { tableStores } = await import('./table-stores.ts');
  const { config, clusterId, links } = parts;
  const leases = parts.services.get(StoreLeases);
  const onDirectoryLost = (error: Error): void => {
    const detail = describeError(error);
    common.logger.error({}, detail);
    parts.readiness.warningSources.push(() => [{ code: 'TABLE_FAILING', where: 'tables.dir', detail }]);
  };
  return await tableStores({
    ...common,
    leases,
    clusterId,
    onDirectoryLost,
    config,
    engines,
    storage,
    isCluster: links !== undefined,
  });
}

async function load(parts: NodeParts, { common, storage, schemas }: TableParts, stores: TableStores): Promise<Tables> {
  const { openTables } = await import('@robustmq/tables');
  const { config, nodeId, links } = parts;
  const memoryBytes = parts.memoryPlan.sectionBytes(TABLES);
  const { graceMs, maxSnapshots } = config.tables ?? TABLES_DEFAULTS;
  return await openTables({
    ...common,
    nodeId,
    nodes: links?.nodes,
    storage,
    schemas,
    stores,
    memoryBytes,
    graceMs,
    maxSnapshots,
  });
}

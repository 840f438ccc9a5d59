/** The first steps of a node's startup, which need neither Meta nor other nodes. */

import type { Access } from '@robustmq/broker-common/internal/access';
import { nodeFileSystem } from '@robustmq/core';
import { ClusterClock } from '@robustmq/core/internal/cluster';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import { adminNames } from '../admin/browser-guard.ts';
import type { AdminParts } from '../admin/context.ts';
import { NodeReports } from '../admin/node-reports.ts';
import { AdminServer } from '../admin/server.ts';
import { NodeAccess } from '../features/access/node-access.ts';
import { RequestShare } from '../memory/request-share.ts';
import { addNodeMetrics } from '../metrics/node-metrics.ts';
import { recordAdminAddress } from './admin-address.ts';
import { ballastLoop } from './ballast.ts';
import { type DataDirectory, openDataDirectory } from './data-directory.ts';
import { DeletionWatch } from './deletion-watch.ts';
import { prepareDirectory } from './disposable.ts';
import { addDiskUsageMetric } from './engine-facts.ts';
import { listenError } from './listen-error.ts';
import type { NodeFeature, NodeParts } from './node-parts.ts';
import { reportOpenFiles } from './open-files.ts';

const DAY_MS = 86_400_000;

export interface LocalParts {
  readonly data: DataDirectory;
  readonly deletion: DeletionWatch;
  /** The machine's clock, wrapped by `deletion` to detect large jumps forward. A cluster can outvote it. */
  readonly clock: ClusterClock;
  readonly memory: MemoryShare;
  readonly access: Access;
}

/** Opens the data directory, the audit log and access control. */
export async function startLocal(parts: NodeParts): Promise<LocalParts> {
  const { config, machineClock, random, logger, metrics, readiness, steps, shutdown } = parts;
  const data = await steps.run(`data directory ${config.data}`, () => openDataDirectory(config.data));
  shutdown.add('data directory', () => data.release());
  await prepareDirectory(data, config.node.disposable === true);
  const ballast = ballastLoop({ fs: nodeFileSystem, dataDir: config.data, clock: machineClock, logger });
  if (config.node.disposable !== true) ballast.start();
  shutdown.add('ballast', () => ballast.stop());
  const deletion = await DeletionWatch.open({
    dataDir: config.data,
    clock: machineClock,
    logger,
    maxStepMs: config.storage.maxClockStepMs ?? DAY_MS,
  });
  const clock = new ClusterClock(deletion.clock);
  readiness.deletion = deletion;
  readiness.listeners = () => parts.listeners();
  shutdown.add('clock mark', () => deletion.close());

  const memory = new RequestShare(parts.memoryPlan.requestBytes, config.memory.requestBytes);
  addNodeMetrics(metrics, memory, readiness);
  reportOpenFiles(parts);

  const nodeAccess = new NodeAccess({ clock, random, logger });
  shutdown.add('audit log', () => nodeAccess.close());
  const applyAccess = await nodeAccess.prepare(config);
  applyAccess();
  parts.services.add(nodeAccess);
  readiness.warningSources.push(() => nodeAccess.warnings());
  return { data, deletion, clock, memory, access: nodeAccess.access };
}

export interface StartedAdmin {
  readonly admin: AdminServer;
  readonly reports: NodeReports;
}

/** Starts the Admin API early, so that it can report on the rest of the startup. */
export async function startAdmin(
  parts: NodeParts,
  { deletion, clock, memory, access }: LocalParts,
  features: readonly NodeFeature[],
): Promise<StartedAdmin> {
  const { config, logger, metrics, readiness, shutdown, brokers, services, nodeEngines } = parts;
  const reports = new NodeReports();
  addDiskUsageMetric(metrics, nodeEngines, clock);
  const adminParts: AdminParts = {
    readiness,
    metrics,
    status: () => parts.status(),
    logger,
    clock,
    memory,
    reports,
    engines: () => nodeEngines,
    access,
    tls: config.admin.tls,
    names: adminNames(config),
    deletion,
    member: () => parts.member,
    brokers,
    services,
    routes: parts.routes,
  };
  const admin = new AdminServer(adminParts, (app, context) => {
    // only a server's error can quote an engine; other answers hold records, or repeat the request
    app.addHook('onSend', async (_request, { statusCode }, body) =>
      statusCode >= 500 && typeof body === 'string' ? parts.secrets.redact(body) : body,
    );
    for (const feature of features) feature(app, context, parts);
  });
  shutdown.add('admin', () => admin.close());
  const { host, port } = config.admin;
  await admin.listen(host, port).catch((error: unknown) => {
    throw listenError(error, { setting: 'admin', host, port });
  });
  parts.admin = admin;
  await recordAdminAddress(config, admin.listener.port).catch((error: unknown) =>
    logger.warn({ err: error }, 'the address of the Admin API could not be written to the data directory'),
  );
  return { admin, reports };
}

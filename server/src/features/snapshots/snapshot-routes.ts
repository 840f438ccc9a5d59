import { brokerServicesOf } from '@robustmq/broker-common/internal/services';
import { RobustError } from '@robustmq/core';
import { StoreLeases } from '@robustmq/core/internal/engine';
import { readFirstClusterId } from '@robustmq/core/internal/recovery';
import { errorToJson, settlesWithin } from '@robustmq/core/internal/runtime';
import type { SnapshotManifest, TakeProgress } from '@robustmq/core/internal/snapshot';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import { reportChange } from '../../admin/audit-changes.ts';
import type { AdminContext } from '../../admin/context.ts';
import type { ErrorBody } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { SNAPSHOTS } from '../../admin/paths.ts';
import { clientGoneSignal, type ResponseStream, responseStream } from '../../admin/response-stream.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { monitorBackup } from './monitoring.ts';
import { NodeSnapshots } from './node-snapshots.ts';

/** The request cannot choose a location; only the configuration does. */
const CREATE_SNAPSHOT = objectSchema([], {
  name: { type: 'string', description: 'Defaults to the current time' },
  full: { type: 'boolean', description: 'Read and store everything again' },
  progress: { type: 'boolean', description: 'Stream JSON lines: progress updates, then the snapshot or an error' },
});

export type SnapshotJson = Omit<
  SnapshotManifest,
  'rows' | 'topics' | 'addedEngines' | 'archives' | 'origin' | 'takenAt'
> & {
  readonly takenAt: string;
};

export type SnapshotLine =
  { readonly progress: TakeProgress } | { readonly snapshot: SnapshotJson } | { readonly error: ErrorBody };

const PROGRESS_MS = 200;
/** Enough for a file that is being written. A store that hangs must not delay a stop for longer. */
const STOP_WAIT_MS = 1000;

export const feature: NodeFeature = (app, context, parts) => {
  snapshotRoutes(app, context);
  let running: Promise<void> | undefined;
  parts.featureSteps.push({
    async prepare({ common, storage, node, engines: { instances } }) {
      brokerServicesOf(storage).firstClusterId = await readFirstClusterId(common.meta);
      // the list of open engines has the latest credentials
      const config = { ...parts.config, engines: parts.nodeEngines };
      parts.services.add(new NodeSnapshots({ ...common, config, storage, instances, node, nodes: parts.links?.nodes }));
      monitorBackup(context, config.snapshots);
      if (parts.config.snapshots?.every === undefined) return;
      const stopping = new AbortController();
      parts.shutdown.addStorageClient('scheduled snapshots', async () => {
        stopping.abort();
        if (running) await settlesWithin(context.clock, STOP_WAIT_MS, running);
      });
      const leases = parts.services.get(StoreLeases);
      // the snapshots of a copy would pass for those of the original
      leases.onLateRefusal(() => stopping.abort());
      await parts.services
        .get(NodeSnapshots)
        .prepareSchedule(AbortSignal.any([stopping.signal, context.signal]), leases);
    },
    async start() {
      running = parts.services.get(NodeSnapshots).schedule?.run();
    },
  });
};

function snapshotRoutes(app: FastifyInstance, context: AdminContext): void {
  app.post<{ Body: { name?: string; full?: boolean; progress?: boolean } | undefined }>(
    SNAPSHOTS,
    documented({
      summary: 'Takes a snapshot to the configured location; disconnecting cancels it',
      // requires the same permission as managing users, since anyone who has that can already make themselves an admin
      authorize: (request) => allow(request, 'alter'),
      body: CREATE_SNAPSHOT,
      isBodyOptional: true,
      responses: { 200: 'with progress: one JSON object per line', 201: 'the snapshot', 400: 'error', 409: 'error' },
    }),
    async (request, reply) => {
      const body = request.body ?? {};
      const snapshots = context.services.get(NodeSnapshots);
      const takeOptions = {
        name: body.name,
        full: body.full,
        signal: AbortSignal.any([clientGoneSignal(reply, context.clock), context.signal]),
      };
      if (body.progress !== true) return reply.code(201).send(snapshotJson(await snapshots.take(takeOptions)));
      // the stream opens lazily, so that errors before copying starts get their own HTTP status
      let stream: ResponseStream | undefined;
      const opened = (): ResponseStream => {
        stream ??= responseStream(reply, 'application/x-ndjson', context);
        return stream;
      };
      let nextAt = 0;
      const progress = (now: TakeProgress): void => {
        if (context.clock.monotonic() < nextAt || reply.raw.writableNeedDrain) return;
        nextAt = context.clock.monotonic() + PROGRESS_MS;
        opened()
          .write(lineOf({ progress: now }))
          .catch(() => {}); // the client has disconnected, which also aborts the signal
      };
      try {
        const snapshot = snapshotJson(await snapshots.take({ ...takeOptions, progress }));
        // a streamed response bypasses the audit hook
        reportChange(request);
        opened().end(lineOf({ snapshot }));
      } catch (error) {
        if (stream === undefined) throw error;
        const unexpected = { code: 'INTERNAL', message: "internal error; see the node's log for details" };
        stream.end(lineOf({ error: error instanceof RobustError ? errorToJson(error) : unexpected }));
      }
      return reply;
    },
  );
}

export function snapshotJson(manifest: SnapshotManifest): SnapshotJson {
  const {
    rows: _rows,
    topics: _topics,
    addedEngines: _added,
    archives: _archives,
    origin: _origin,
    takenAt,
    ...rest
  } = manifest;
  return { ...rest, takenAt: new Date(takenAt).toISOString() };
}

function lineOf(line: SnapshotLine): string {
  return `${JSON.stringify(line)}\n`;
}

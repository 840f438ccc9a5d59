/** The last steps of a node's startup: the services that brokers share, and the brokers. */

import { DelayedMessages } from '@robustmq/broker-common/internal/delayed';
import { Queues } from '@robustmq/broker-common/internal/queue';
import type { Schemas } from '@robustmq/broker-common/internal/schemas';
import { reserveTopics } from '@robustmq/broker-common/internal/topics';
import type { MqttSettings } from '@robustmq/broker-mqtt';
import { type Config, failOn } from '@robustmq/core/internal/config';
import { scopedMeta } from '@robustmq/core/internal/engine';
import type { Problem } from '@robustmq/core/internal/runtime';
import { exposedPorts } from '@robustmq/core/internal/settings';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import { reportingAuthorizer } from '../features/access/reporting-authorizer.ts';
import { claimInstance, isBuiltIn, plugInName } from '../plugins/owners.ts';
import { inOpeningOrder } from './broker-order.ts';
import type { NodeContext } from './feature-steps.ts';
import { serveQuorum } from './meta-quorum.ts';
import type { NodeParts } from './node-parts.ts';
import { openBroker } from './open-broker.ts';
import { plugInPorts } from './port-issues.ts';
import { problemText } from './readiness.ts';
import type { LocalParts } from './start-local.ts';

const MAX_QUEUE_WARNINGS = 20;

export interface BrokerParts extends NodeContext, Pick<LocalParts, 'memory' | 'access'> {
  readonly storage: InternalStorage;
  readonly schemas: Schemas;
}

export async function startBrokers(parts: NodeParts, given: BrokerParts): Promise<void> {
  const { node, common, memory, access, storage, schemas } = given;
  const authorizer = reportingAuthorizer(access);
  // before anything can create a topic: another broker may accept clients while MQTT is still opening
  const mappedTopics = reserveMappedTopics(parts.config, storage);
  const later = startServices(parts, given, authorizer);
  const { config, logger, readiness, steps, shutdown, brokers, links } = parts;
  const quorum = serveQuorum(parts, common.meta);
  for (const broker of inOpeningOrder(config.brokers)) {
    const plugIn = plugInName('broker', broker);
    const ctx = {
      ...common,
      meta: scopedMeta(common.meta, `brokers/${broker.name}/`),
      metrics: common.metrics.of(plugIn),
      storage,
      node,
      ...(links !== undefined && { nodes: links.nodes }),
      ...(quorum !== undefined && { quorum }),
      memory,
      authorizer: broker.definition.reportsChanges === true ? authorizer : access,
      authenticator: access,
      accessControl: access,
      schemas,
      later,
    };
    const running = await steps.run(`broker ${broker.name}`, async () => {
      await claimInstance(common, 'broker', broker);
      return openBroker(parts.memoryPlan.sized('brokers', broker), ctx);
    });
    brokers.push(running);
    readiness.warningSources.push(() => running.statusWarnings?.() ?? []);
    shutdown.addStorageClient(`broker ${broker.name}`, () => running.close());
    parts.routes.add(running, plugIn);
    if (!isBuiltIn(broker)) parts.plugInPorts.push(...plugInPorts(broker, running.listeners()));
    failOn(exposedPorts(config.draft, config.access, parts.plugInPorts));
  }
  // an instance that is stored in Meta can be removed only on a running node, so it must not stop the start
  common.metrics.refuseClashes([
    ...config.engines.map((engine) => plugInName('engine', engine)),
    ...config.brokers.map((broker) => plugInName('broker', broker)),
  ]);
  await steps.run('the other nodes', () =>
    storage.announce(
      parts.listeners().filter(({ setting }) => setting !== 'admin.port' && setting !== 'meta.port'),
      mappedTopics,
    ),
  );
  const hasAmqp = parts.listeners().some(({ protocol }) => protocol.startsWith('amqp'));
  const all = (): Problem[] => (hasAmqp ? [] : unservedQueueWarnings(storage));
  for (const warning of all()) logger.warn({}, problemText(warning));
  readiness.warningSources.push(all);
}

function reserveMappedTopics({ brokers }: Config, storage: InternalStorage): ReadonlyMap<string, number> | undefined {
  return brokers
    .filter((broker) => broker.definition.name === 'mqtt' && isBuiltIn(broker))
    .map(({ config }) => config as unknown as MqttSettings) // validated by the broker's schema
    .map(({ catchAll, mappings }) => reserveTopics(storage, { catchAll, rules: mappings }))
    .at(-1);
}

/** Only the AMQP broker can enforce a queue's priorities and `reject-publish`, so without it writes are refused. */
function unservedQueueWarnings(storage: InternalStorage): Problem[] {
  const detail =
    'it holds an AMQP queue with priorities or reject-publish, so this node refuses writes to it. Enable brokers.amqp';
  return [...storage.topics()]
    .filter(({ annotations }) => annotations?.['robust.guarded'] !== undefined)
    .slice(0, MAX_QUEUE_WARNINGS)
    .map(({ name }) => ({ code: 'QUEUE_NEEDS_AMQP', where: `topic ${name}`, detail }));
}

/** Starts the queues and the delayed messages. */
function startServices(
  parts: NodeParts,
  { node, common, storage, schemas }: BrokerParts,
  authorizer: ReturnType<typeof reportingAuthorizer>,
): DelayedMessages {
  const { config, shutdown, nodeId, links } = parts;
  const acquired = Queues.acquire({ ...common, storage, node, nodes: links?.nodes, authorizer });
  parts.services.add(acquired);
  shutdown.addStorageClient('queues', () => acquired.release());
  const delayed = new DelayedMessages({
    ...common,
    ...config.later,
    storage,
    schemas,
    authorizer,
    node: nodeId,
    nodes: links?.nodes,
  });
  parts.services.add(delayed);
  shutdown.addStorageClient('delayed messages', () => delayed.close());
  return delayed;
}

import { Access } from '@robustmq/broker-common/internal/access';
import { Bridge } from '@robustmq/broker-common/internal/mqtt';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import { type BrokerContext, type Principal, type QueueSource, RobustError } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { VirtualHosts } from '../model/port.ts';
import type { QueueStore, TopologyCallbacks } from '../model/stored-queue.ts';
import type { AmqpSettings } from '../settings.ts';
import { ClientContext } from './client-context.ts';
import { routeDeadLetter } from './dead-letter-route.ts';
import { Session } from './session.ts';
import { Topology } from './topology.ts';

export interface OpenVirtualHosts extends VirtualHosts {
  readonly topology: Topology;
  readonly source: QueueSource | undefined;
  open(name: string, principal: Principal, user?: string): Promise<Session>;
  /** Also closes the store. Sessions must be closed first. */
  close(): Promise<void>;
}

type OpenStore<Config> = (ctx: BrokerContext<Config>, callbacks: TopologyCallbacks) => QueueStore | Promise<QueueStore>;

export async function openVirtualHosts<Config extends object>(
  ctx: BrokerContext<Config & Pick<AmqpSettings, 'virtualHosts' | 'maxDelayedBytes'>>,
  openStore: OpenStore<Config>,
): Promise<OpenVirtualHosts> {
  let opening: Promise<void> | undefined;
  let isOpen = false;
  // the store calls back only for queues that the topology has opened
  const store = await openStore(ctx, {
    *route(source, letter) {
      // a queue starts before the rows of its dead-letter targets are read
      if (opening !== undefined) yield opening.catch(() => {});
      if (opening !== undefined) throw new RobustError('CLOSED', 'the AMQP broker failed to start');
      return yield* routeDeadLetter(ctx, topology, source, letter);
    },
    overdue: () => topology.delays.overdue,
    unused: (queue, isOrphan) => topology.deleteUnusedQueue(queue, isOrphan),
    // until then, the first repair does it
    restored: (topic) => void (isOpen && topology.topicRestored(topic)),
  });
  const topology: Topology = new Topology(ctx, ctx.meta, store);
  const permissions = Access.of(ctx.accessControl)?.store.amqp;
  if (permissions !== undefined) permissions.resourceOf ??= (...names) => topology.catalog.resourceOf(...names);
  const close = async (): Promise<void> => {
    await topology.close();
    await store.close();
  };
  try {
    opening = topology.open();
    await opening;
    opening = undefined;
    isOpen = true;
    for (const name of ctx.config.virtualHosts ?? []) await topology.addHost(name);
    const bridged = Bridge.of(ctx.storage)?.virtualHost;
    if (bridged !== undefined) await topology.addHost(bridged);
  } catch (error) {
    await close();
    throw error;
  }
  return {
    topology,
    source: store.source,
    clusterName: () => topology.clusterName,
    close,
    open: async (name, principal, user = 'guest') => {
      const userName = principal.name === ANONYMOUS.name ? user : principal.name;
      const client = new ClientContext(ctx, topology, name, principal, userName);
      // check this first, so that a user without permissions does not learn whether the virtual host exists
      client.checkVhostAccess();
      if ((await topology.find(() => topology.catalog.host(name))) === undefined)
        throw new AmqpError('NOT_ALLOWED', `vhost ${name} not found`);
      return new Session(client);
    },
  };
}

import { join } from 'node:path';
import { keystoreSettings } from '../../../test/clients/mirror/secured-kafka.ts';
import { TLS_PORTS } from '../../../test/support/dial.ts';
import { freePort } from '../../../test/support/free-port.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startApacheKafka } from '../../../test/support/servers/apache-kafka.ts';
import { KAFKA_SETTINGS } from '../../support/apache-kafka.ts';
import { create, createSynced, journal, type Start, SYSTEMS } from '../../support/systems.ts';
import { singleBroker } from '../single-brokers.ts';
import type { Setup } from './workloads.ts';

/** How a side starts in each setup that it supports. */
export type Starts = Readonly<Partial<Record<Setup, Start>>>;

/** `beside` is the `robust-server` of another checkout. */
export function sidesWith(beside: string | undefined): Readonly<Record<string, Starts>> {
  const [plain, secure] = [kafka(false), kafka(true)];
  return {
    node: robustMq(),
    kafka: { single: plain(create), tls: secure(create), cluster: SYSTEMS['kafka-default'] },
    'kafka-synced': { single: plain(createSynced), tls: secure(createSynced), cluster: SYSTEMS.kafka },
    yardstick: { single: node(false, join(import.meta.dirname, 'yardstick/server.ts')) },
    ...(beside !== undefined && { beside: robustMq(beside) }),
  };
}

function robustMq(bin?: string): Starts {
  return { single: node(false, bin), tls: node(true, bin), cluster: journal(bin) };
}

function node(tls: boolean, bin?: string): Start {
  return async (data, stack) => {
    const server = stack.adopt(new ServerProcess({ data, tls, ...(bin && { bin }) }), (one) => one.kill());
    await server.ready();
    return singleBroker(server.pid, server.ports.kafka);
  };
}

/** Syncing is a topic's setting, so both sides use the same warm broker. */
function kafka(tls: boolean): (createTopic: typeof create) => Start {
  let broker: { readonly pid: number; readonly port: number } | undefined;
  return (createTopic) => async (_folder, stack) => {
    if (broker === undefined) {
      const tlsPort = tls ? await freePort() : undefined;
      const settings = { ...KAFKA_SETTINGS, ...(tls && keystoreSettings()) };
      const started = await startApacheKafka({ settings, isQuick: false, ...(tlsPort && { tlsPort }) });
      stack.defer(() => started.stop());
      if (tlsPort !== undefined) TLS_PORTS.add(tlsPort);
      broker = { pid: started.pid, port: tlsPort ?? started.port };
    }
    return singleBroker(broker.pid, broker.port, createTopic);
  };
}

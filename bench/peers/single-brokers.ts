import { ServerProcess } from '../../test/support/server-process.ts';
import { startApacheKafka } from '../../test/support/servers/apache-kafka.ts';
import { KAFKA_SETTINGS } from '../support/apache-kafka.ts';
import { create, journal, leaderAt, type Start, type System } from '../support/systems.ts';

/** A multiple of three, so that each node of a cluster leads the same number. */
export const PARTITIONS = 12;

/** `beside` is the `robust-server` of another checkout. */
export function systemsWith(beside: string | undefined): Readonly<Record<string, Start>> {
  return {
    node: node(),
    kafka,
    journal: journal(),
    ...(beside !== undefined && { beside: node(beside), 'journal-beside': journal(beside) }),
  };
}

function node(bin?: string): Start {
  return async (data, stack) => {
    const server = stack.adopt(new ServerProcess({ data, ...(bin && { bin }) }), (one) => one.kill());
    await server.ready();
    return singleBroker(server.pid, server.ports.kafka);
  };
}

async function kafka(_folder: string, stack: AsyncDisposableStack): Promise<System> {
  const broker = stack.adopt(await startApacheKafka({ settings: KAFKA_SETTINGS, isQuick: false }), (one) => one.stop());
  return singleBroker(broker.pid, broker.port);
}

export function singleBroker(pid: number, port: number, createTopic: typeof create = create): System {
  return {
    pids: [pid],
    async topic(name, partitions) {
      await createTopic(port, name, partitions, 1);
      return [await leaderAt(port, name, partitions, partitions)];
    },
  };
}

import type { TopicOverrides } from '@robustmq/core';
import type { RecordJson } from '../features/records/record-to-json.ts';
import { BrokerProcess } from './broker-process.ts';
import { HOST } from './messages.ts';

export interface BrokerOptions {
  /** The topics to create, with their settings. Other topics are created on first use, with one shard. */
  readonly topics?: Readonly<Record<string, TopicOverrides>>;
}

export interface TestBroker extends AsyncDisposable {
  readonly kafka: { readonly brokers: string[] };
  readonly mqtt: { readonly url: string };
  readonly amqp: { readonly url: string };
  /** The Admin API and the dashboard have the same URL. */
  readonly schemaRegistry: { readonly url: string };
  /**
   * The records that a `read_committed` consumer would get now, ordered by shard and offset.
   * @throws TOPIC_UNKNOWN; USAGE if they exceed 64 MiB as JSON
   */
  records(topic: string): Promise<RecordJson[]>;
  /** Stops the node, which closes all connections, and starts it with the same ports and data. */
  restart(): Promise<void>;
  /** Ends the process and deletes its data. Idempotent. */
  stop(): Promise<void>;
}

/** Starts a node in a child process, with free ports and a temporary directory. It never outlives this process. */
export async function startBroker({ topics = {}, ...others }: BrokerOptions = {}): Promise<TestBroker> {
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw new TypeError(`startBroker has no option "${unknown}". Its only option is "topics"`);
  const child = new BrokerProcess();
  const stop = (): Promise<void> => child.stop();
  try {
    const ports = await child.call({ type: 'start', topics });
    return {
      kafka: { brokers: [`${HOST}:${ports.kafka}`] },
      mqtt: { url: `mqtt://${HOST}:${ports.mqtt}` },
      amqp: { url: `amqp://${HOST}:${ports.amqp}` },
      schemaRegistry: { url: `http://${HOST}:${ports.admin}` },
      records: (topic) => child.call({ type: 'records', topic }),
      restart: () => child.call({ type: 'restart' }),
      stop,
      [Symbol.asyncDispose]: stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

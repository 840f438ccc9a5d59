import type { TopicOverrides } from '@robustmq/core';
import type { RecordJson } from '../features/records/record-to-json.ts';
import { BrokerProcess } from './broker-process.ts';
import type { Addresses } from './messages.ts';

export interface BrokerOptions {
  /** The topics to create, with their settings. Other topics are created on first use, with one shard. */
  readonly topics?: Readonly<Record<string, TopicOverrides>>;
  /** The node's settings, as in its configuration file. A listener without a port, or with port 0, gets a free one. */
  readonly settings?: Readonly<Record<string, unknown>>;
}

export interface TestBroker extends Omit<Addresses, 'listeners'>, AsyncDisposable {
  /**
   * The records that a `read_committed` consumer would get now, ordered by shard and offset. The name is that of a
   * topic, or else of an AMQP queue. An in-memory queue has only its ready messages, and an unused name has none.
   * @throws USAGE if they exceed 64 MiB as JSON, or the node is down
   */
  records(topic: string, options?: { readonly vhost?: string }): Promise<RecordJson[]>;
  /** Stops the node, which closes all connections, and starts it with the same ports and data. */
  restart(): Promise<void>;
  /** Ends the process and deletes its data. Idempotent. */
  stop(): Promise<void>;
}

/** What `startBroker` returns. Programs may implement `TestBroker`, so later members are added here. */
export interface StartedBroker extends TestBroker, Addresses {
  /** Stops the node until `up`, `restart` or `reset`. Its ports refuse connections, but stay reserved. Idempotent. */
  down(): Promise<void>;
  /** Starts the node with the same ports and data. Idempotent. */
  up(): Promise<void>;
  /** Closes all connections, and returns to the state after `startBroker`, with the same ports. */
  reset(): Promise<void>;
}

/** Starts a node in a child process, with free ports and a temporary directory. It never outlives this process. */
export async function startBroker({
  topics = {},
  settings = {},
  ...others
}: BrokerOptions = {}): Promise<StartedBroker> {
  if (process.platform === 'win32')
    throw new Error('The broker does not run on Windows. Run the tests in WSL (Windows Subsystem for Linux).');
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    throw new TypeError(`startBroker has no option "${unknown}". Its options are "topics" and "settings"`);
  const child = new BrokerProcess();
  const stop = (): Promise<void> => child.stop();
  try {
    return {
      ...(await child.call({ type: 'start', topics, settings })),
      records: (name, options) => child.call({ type: 'records', name, vhost: options?.vhost }),
      restart: () => child.call({ type: 'restart' }),
      down: () => child.call({ type: 'down' }),
      up: () => child.call({ type: 'up' }),
      reset: () => child.call({ type: 'reset' }),
      stop,
      [Symbol.asyncDispose]: stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

import { Access } from '@robustmq/broker-common/internal/access';
import {
  type Broker,
  type BrokerContext,
  type Clock,
  type Counter,
  type JsonSchema,
  type Metrics,
  type Nodes,
  type StorageAdapter,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults, fakeAuthorizer } from '@robustmq/core/internal/testing';
import { onTestFinished } from 'vitest';
import { FakeStorage } from '../../common/test/fake-storage.ts';
import mqtt, { type MqttSettings } from '../src/index.ts';
import { settingsSchema } from '../src/settings.ts';

export interface StartedBroker<Storage extends StorageAdapter = FakeStorage> {
  readonly broker: Broker;
  readonly storage: Storage;
  readonly port: number;
  readonly url: string;
  readonly memory: MemoryShare;
  /** Returns the current value of a counter or gauge. */
  metric(name: string): number;
}

export interface StartOptions {
  readonly memory?: MemoryShare;
  readonly authorize?: BrokerContext['authorizer']['authorize'];
  readonly clock?: Clock;
  readonly random?: BrokerContext['random'];
  readonly logger?: BrokerContext['logger'];
  readonly authenticator?: BrokerContext['authenticator'];
  /** The node's id, and its links to the other nodes of the cluster. */
  readonly node?: number;
  readonly nodes?: Nodes;
  readonly meta?: BrokerContext['meta'];
  readonly schemas?: BrokerContext['schemas'];
  /** The broker is started outside a test, so the caller must close it. */
  readonly outsideTest?: true;
}

export async function startBroker(
  settings: Partial<MqttSettings> = {},
  options: StartOptions = {},
): Promise<StartedBroker> {
  return startOn(new FakeStorage(), settings, options);
}

export async function startOn<Storage extends StorageAdapter>(
  storage: Storage,
  settings: Partial<MqttSettings> = {},
  options: StartOptions = {},
): Promise<StartedBroker<Storage>> {
  const metricReaders = new Map<string, () => number>();
  const metrics: Metrics = {
    counter: (name) => {
      const counter: Counter = { value: 0 };
      metricReaders.set(name, () => counter.value);
      return counter;
    },
    gauge: (name, _, value) => void metricReaders.set(name, value),
    histogram: () => ({ observe: () => {} }),
  };
  const memory = options.memory ?? new MemoryShare('inflight', 64 * 1024 * 1024);
  const broker = await mqtt.open({
    ...brokerContextDefaults(),
    instance: 'mqtt',
    config: { ...defaultsOf(settingsSchema), port: 0, ...settings } as MqttSettings,
    storage,
    node: { id: options.node ?? 1, clusterId: 'test' },
    ...(options.nodes && { nodes: options.nodes }),
    ...(options.meta && { meta: options.meta }),
    ...(options.schemas && { schemas: options.schemas }),
    authorizer: fakeAuthorizer(options.authorize),
    ...(options.authenticator && { authenticator: options.authenticator }),
    ...(options.authenticator instanceof Access && { accessControl: options.authenticator }),
    memory,
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
    logger: options.logger ?? silentLogger,
    metrics,
    signal: new AbortController().signal,
  });
  if (options.outsideTest !== true) onTestFinished(() => broker.close());
  const port = broker.listeners()[0]?.port ?? 0;
  return {
    broker,
    storage,
    port,
    url: `mqtt://127.0.0.1:${port}`,
    memory,
    metric: (name) => metricReaders.get(name)?.() ?? Number.NaN,
  };
}

/** The default of each property of an object schema. */
export function defaultsOf({ properties }: JsonSchema): Record<string, unknown> {
  const schemas = properties as Record<string, { default: unknown }>;
  return Object.fromEntries(Object.entries(schemas).map(([name, schema]) => [name, schema.default]));
}

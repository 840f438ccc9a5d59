import { RobustError } from '@robustmq/core';
import { type Config, ConfigError, Draft, describeIssue, type Json, type Path } from '@robustmq/core/internal/config';
import { checkBody } from '../admin/bodies.ts';
import { nodeConfig } from '../node/node-config.ts';
import { FIRST_PARTY_BROKERS } from '../node/plugins.ts';
import { type Addresses, HOST, type Settings } from './messages.ts';
import { reservePort } from './reserve-port.ts';

/** Besides the ports, these are all the differences from a node's defaults. */
const DEFAULTS: Readonly<Record<string, Json>> = {
  log: { level: 'warn' },
  storage: { internalShards: 1 },
  brokers: { mqtt: {}, kafka: { groupInitialRebalanceDelayMs: 0 }, amqp: {} },
  admin: { port: 0 },
};
/** With these, state would outlive `reset` and `stop`. */
const REFUSED = ['data', 'meta', 'cluster'];
const ORIGIN = { kind: 'default' } as const;

/** A test's settings over the defaults, with reserved ports. @throws USAGE, REQUEST_INVALID, CONFIG_* */
export async function testConfig(data: string, settings: Settings): Promise<Config> {
  checkBody({ settings }, { properties: { settings: { type: 'object' } } });
  const draft = new Draft();
  for (const [key, value] of Object.entries(settings)) {
    if (REFUSED.includes(key))
      throw new RobustError('USAGE', `settings.${key} cannot be set: a test broker is one node with temporary data`);
    if (key.includes('.')) throw new RobustError('USAGE', `settings has the key "${key}". Use nested objects`);
    draft.set([key], value as Json, ORIGIN); // it arrived as JSON
  }
  for (const [key, value] of Object.entries(DEFAULTS)) draft.setDefault([key], value);
  if (draft.get(['brokers', 'rocketmq']) !== undefined)
    draft.setDefault(['brokers', 'rocketmq'], { remoting: { port: 0 } });
  for (const name of Object.keys(draft.get(['brokers']) ?? {})) defaultToFreePorts(draft, name);
  for (const section of ['admin', 'brokers']) await reservePorts(draft, [section]);
  const sets = Object.entries(draft.root).map(([key, value]) => `${key}=${JSON.stringify(value)}`);
  try {
    return await nodeConfig({ data, sets });
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const lines = error.issues.map((issue) => `settings.${describeIssue({ ...issue, origin: ORIGIN })}`);
    throw new RobustError(error.code, lines.join('\n'));
  }
}

export function addressesOf({ draft }: Config): Omit<Addresses, 'listeners'> {
  const first = (name: string): Path => listenersOf(draft, name)[0] ?? ['brokers', name];
  const address = (path: Path): string => {
    const host = String(draft.get([...path, 'host']) ?? HOST).replace(/^(0\.0\.0\.0|::)$/, HOST);
    return `${host.includes(':') ? `[${host}]` : host}:${draft.get([...path, 'port'])}`;
  };
  const url = (scheme: string, path: Path): string =>
    `${draft.get([...path, 'webSocket']) ? 'ws' : scheme}${draft.get([...path, 'tls']) ? 's' : ''}://${address(path)}`;
  return {
    kafka: { brokers: [address(first('kafka'))] },
    mqtt: { url: url('mqtt', first('mqtt')) },
    amqp: { url: url('amqp', first('amqp')) },
    schemaRegistry: { url: url('http', ['admin']) },
  };
}

function defaultToFreePorts(draft: Draft, broker: string): void {
  const listeners = listenersOf(draft, broker);
  // a plug-in may have no setting named `port`
  const hasPort = listeners.length === 0 && FIRST_PARTY_BROKERS.has(broker);
  for (const path of hasPort ? [['brokers', broker]] : listeners) draft.setDefault(path, { port: 0 });
}

/** Replaces each `port: 0` below `path`, which would be another port after each restart. */
async function reservePorts(draft: Draft, path: Path): Promise<void> {
  const value = draft.get(path);
  if (value === 0 && path.at(-1) === 'port') draft.set(path, await reservePort(), ORIGIN);
  if (typeof value !== 'object' || value === null) return;
  for (const step of Array.isArray(value) ? value.keys() : Object.keys(value))
    await reservePorts(draft, [...path, step]);
}

function listenersOf(draft: Draft, broker: string): Path[] {
  const path = ['brokers', broker, 'listeners'];
  const listeners = draft.get(path);
  return Array.isArray(listeners) ? listeners.map((_, index) => [...path, index]) : [];
}

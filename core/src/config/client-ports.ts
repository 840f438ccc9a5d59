import type { Config, ConfiguredBroker } from './config.ts';
import { dotted, type Path } from './draft.ts';

/** A port that clients connect to, according to the configuration. */
export interface ClientPort {
  /** The section that contains its `host` and `insecure`: `admin`, `brokers.mqtt`, `brokers.mqtt.listeners[0]`. */
  readonly section: string;
  readonly host: string;
  readonly advertised?: string | undefined;
  readonly insecure: boolean;
  readonly webSocket: boolean;
  /** It is a WebSocket listener without `allowedOrigins`. */
  readonly allowsAnyPage?: boolean;
  readonly reusePort?: boolean;
  /** True if clients must present a certificate. */
  readonly knowsClients: boolean;
}

/** The ports of the Admin API and of the first-party brokers. */
export function clientPorts({ admin, brokers }: Pick<Config, 'admin' | 'brokers'>): ClientPort[] {
  const ofBroker = (broker: ConfiguredBroker): ClientPort[] =>
    portsOf(broker).flatMap(
      ({ path, config }) =>
        listenersOf(config)?.map((listener, at) => clientPort([...path, 'listeners', at], listener)) ??
        clientPort(['brokers', broker.name], config),
    );
  return [...brokers.filter(({ source }) => source === 'first-party').flatMap(ofBroker), clientPort(['admin'], admin)];
}

function clientPort(
  path: Path,
  { host, advertised, insecure, webSocket, allowedOrigins, reusePort, tls }: ListenerValues,
): ClientPort {
  return {
    section: dotted(path),
    host: String(host),
    advertised: typeof advertised === 'string' ? advertised : undefined,
    insecure: insecure === true,
    webSocket: webSocket === true,
    allowsAnyPage: webSocket === true && allowedOrigins === undefined,
    reusePort: reusePort === true,
    knowsClients: tls?.clientAuthorities !== undefined,
  };
}

export interface Ports {
  readonly path: Path;
  readonly config: ConfiguredBroker['config'];
}

/**
 * The sections of a broker's settings that define ports. RocketMQ has those of its second protocol under `remoting`.
 */
export function portsOf({ name, config }: ConfiguredBroker): Ports[] {
  const own: Ports = { path: ['brokers', name], config };
  const { host, insecure, remoting } = config;
  if (typeof remoting !== 'object') return [own];
  return [own, { path: [...own.path, 'remoting'], config: { host, insecure, ...remoting } }];
}

/** The listener settings of first-party brokers. */
export interface ListenerValues {
  readonly host?: unknown;
  readonly port?: unknown;
  readonly advertised?: unknown;
  readonly insecure?: unknown;
  readonly webSocket?: unknown;
  readonly allowedOrigins?: unknown;
  readonly quic?: unknown;
  readonly reusePort?: unknown;
  readonly tls?: { readonly clientAuthorities?: unknown };
}

export function listenersOf({ listeners }: ConfiguredBroker['config']): readonly ListenerValues[] | undefined {
  return Array.isArray(listeners) ? listeners : undefined;
}

/** The connection handshake: start, start-ok, tune, tune-ok, open, open-ok. */

import { loginFrom, type Peer } from '@robustmq/broker-common/internal/net';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import type { Principal } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../../errors.ts';
import type { FieldTable, FieldValue } from '../../model/message.ts';
import type { AmqpServices } from '../../services.ts';
import type { AmqpSettings } from '../../settings.ts';
import { RABBITMQ_VERSION } from '../../version.ts';
import { MIN_FRAME_BYTES } from '../codec/frame.ts';
import type { Method } from '../codec/method.ts';
import { type Credentials, credentialsIn, mechanismsFor } from '../sasl.ts';

/** A client's self-reported properties and its authenticated identity. */
export interface Client {
  /** The client's `connection_name`, or else its address. */
  readonly id: string;
  /** The only value allowed in the `user_id` property of the client's messages. */
  readonly user: string;
  readonly properties: FieldTable;
  readonly capabilities: ReadonlySet<string>;
  /** The principal from the latest login. */
  principal: Principal;
}

export type Tuning = Omit<Method<'connection.tune'>, 'name'>;
type LoginServices = Pick<AmqpServices, 'identify'>;

const MAX_ID_LENGTH = 255;
const CAPABILITIES = [
  'publisher_confirms',
  'exchange_exchange_bindings',
  'basic.nack',
  'consumer_cancel_notify',
  'connection.blocked',
  'consumer_priorities',
  'authentication_failure_close',
  'per_consumer_qos',
  'direct_reply_to',
];

export function start(clusterName: string, peer: Peer): Method {
  const text = (value: string): FieldValue => ({ type: 'S', value: Buffer.from(value) });
  const capabilities: FieldTable = new Map(CAPABILITIES.map((name) => [name, { type: 't', value: true }]));
  return {
    name: 'connection.start',
    versionMajor: 0,
    versionMinor: 9,
    serverProperties: new Map([
      ['capabilities', { type: 'F', value: capabilities }],
      ['cluster_name', text(clusterName)],
      ['platform', text(`RobustMQ ${CORE_VERSION} on Node.js`)],
      // Clients adapt their behaviour to `product` and `version`. Celery sets `global` in basic.qos only for RabbitMQ
      // 3.3 or later, and its ETA tasks depend on that.
      ['product', text('RabbitMQ')],
      ['version', text(RABBITMQ_VERSION)],
    ]),
    mechanisms: Buffer.from(mechanismsFor(peer.certificate !== undefined).join(' ')),
    locales: Buffer.from('en_US'),
  };
}

/** @throws ACCESS_REFUSED, COMMAND_INVALID, SYNTAX_ERROR */
export async function logIn(
  services: LoginServices,
  peer: Peer,
  method: Method<'connection.start-ok'>,
): Promise<Client> {
  const { mechanism, clientProperties: properties } = method;
  if (!mechanismsFor(peer.certificate !== undefined).includes(mechanism))
    throw new AmqpError('COMMAND_INVALID', `unknown authentication mechanism '${mechanism}'`);
  const credentials = credentialsIn(mechanism, method.response);
  const id = textIn(properties, 'connection_name')?.slice(0, MAX_ID_LENGTH) || `${peer.host}:${peer.port}`;
  const principal = await identify(services, peer, id, credentials);
  if (principal === undefined)
    throw new AmqpError(
      'ACCESS_REFUSED',
      `Login was refused using authentication mechanism ${mechanism}. For details see the broker logfile.`,
    );
  return {
    id,
    user: principal.name === ANONYMOUS.name ? (credentials.user ?? principal.name) : principal.name,
    properties,
    capabilities: capabilitiesIn(properties),
    principal,
  };
}

/** Accepts a new token or password for the same user. @throws NOT_ALLOWED */
export async function updateSecret(
  services: LoginServices,
  peer: Peer,
  client: Client,
  password: Uint8Array,
): Promise<Principal> {
  const fresh = await identify(services, peer, client.id, { user: client.user, password });
  if (fresh?.name !== client.principal.name || fresh.tenant !== client.principal.tenant)
    throw new AmqpError('NOT_ALLOWED', 'New secret was refused by one of the backends');
  return fresh;
}

export function proposedTuning({ maxChannels, maxFrameBytes, heartbeatMs }: AmqpSettings): Tuning {
  return { channelMax: maxChannels, frameMax: maxFrameBytes, heartbeat: Math.ceil(heartbeatMs / 1000) };
}

/**
 * Checks the client's `tune-ok` values against those offered. A client that asks for no limit gets the broker's limit.
 * @throws NOT_ALLOWED
 */
export function negotiate(offered: Tuning, { channelMax, frameMax, heartbeat }: Tuning): Tuning {
  const within = (name: string, value: number, min: number, max: number): number => {
    if (value === 0) return max;
    if (value >= min && value <= max) return value;
    const bound =
      value < min ? `lower than the minimum allowed value (${min})` : `higher than the maximum allowed value (${max})`;
    throw new AmqpError('NOT_ALLOWED', `negotiated ${name} = ${value} is ${bound}`);
  };
  return {
    channelMax: within('channel_max', channelMax, 1, offered.channelMax),
    frameMax: within('frame_max', frameMax, MIN_FRAME_BYTES, offered.frameMax),
    heartbeat,
  };
}

function identify(
  services: LoginServices,
  peer: Peer,
  clientId: string,
  credentials: Credentials,
): Promise<Principal | undefined> {
  return services.identify({ ...loginFrom('amqp', peer), clientId, ...credentials });
}

function capabilitiesIn(properties: FieldTable): ReadonlySet<string> {
  const table = properties.get('capabilities');
  return new Set(table?.type === 'F' ? CAPABILITIES.filter((name) => table.value.get(name)?.value === true) : []);
}

function textIn(table: FieldTable, name: string): string | undefined {
  const field = table.get(name);
  return field?.type === 'S' ? Buffer.from(field.value).toString() : undefined;
}

/** Any node serves any queue, so clients see a single broker. */
import { isIPv4, isIPv6 } from 'node:net';
import type { CallContext } from './admission.ts';
import type { Decoded, Encodable } from './codec.ts';
import { AddressScheme, MessageType, Permission } from './messages.ts';
import { OK } from './status.ts';

const BROKER_NAME = 'robustmq';
const ACCEPTED_TYPES = Object.values(MessageType);
/** The queue id that means all queues. */
const ALL_QUEUES = -1;
/**
 * The maximum number of client addresses that a route echoes. It is limited because the endpoints are repeated for each
 * queue.
 */
const MAX_ADDRESSES = 32;
const MAX_HOST_LENGTH = 255;

export async function queryRoute(
  context: CallContext,
  request: Decoded<'QueryRouteRequest'>,
): Promise<Encodable<'QueryRouteResponse'>> {
  const { queues } = await context.model.route(context.caller, request.topic?.name ?? '', { create: true });
  warnOfNamespace(context, request.topic?.resourceNamespace ?? '');
  const queue = queueFor(context, request);
  return { status: OK, messageQueues: Array.from({ length: queues }, (_, id) => ({ ...queue, id })) };
}

/**
 * The broker distributes messages, not queues. Each push consumer receives from all queues, in order if its group is
 * FIFO.
 */
export async function queryAssignment(
  context: CallContext,
  request: Decoded<'QueryAssignmentRequest'>,
): Promise<Encodable<'QueryAssignmentResponse'>> {
  await context.model.group(context.caller, request.group?.name ?? '');
  await context.model.route(context.caller, request.topic?.name ?? '');
  return { status: OK, assignments: [{ messageQueue: { ...queueFor(context, request), id: ALL_QUEUES } }] };
}

/** Apache's proxy ignores namespaces too. Separating them now would hide the topics that such clients already use. */
function warnOfNamespace({ session, connection }: CallContext, namespace: string): void {
  if (namespace === '' || session.isNamespaceReported) return;
  session.isNamespaceReported = true;
  connection.log.warn(
    { clientId: session.clientId, namespace: namespace.slice(0, MAX_HOST_LENGTH) },
    'a RocketMQ client uses a namespace, but all namespaces share their topics and groups: use different names',
  );
}

/**
 * Always reports READ_WRITE, so that a client without write permission gets a clear error on its first send instead of
 * a route without queues.
 */
function queueFor(context: CallContext, { topic, endpoints }: Decoded<'QueryRouteRequest'>): Encodable<'MessageQueue'> {
  return {
    topic: { name: topic?.name, resourceNamespace: topic?.resourceNamespace.slice(0, MAX_HOST_LENGTH) },
    permission: Permission.READ_WRITE,
    broker: { name: BROKER_NAME, id: 0, endpoints: endpointsFor(context, endpoints) },
    acceptMessageTypes: ACCEPTED_TYPES,
  };
}

/**
 * Echoes the client's own endpoints unless an address is advertised. They work behind NAT, and the client fails over
 * between them itself.
 */
function endpointsFor(
  { ctx: { config }, connection }: CallContext,
  clientEndpoints: Decoded<'Endpoints'> | null,
): Encodable<'Endpoints'> {
  const { host, port } = connection.peer.endpoint;
  const isAdvertised = (config.listeners ?? [config]).some(
    ({ advertised }) => advertised === `${host}:${port}` || advertised === `[${host}]:${port}`,
  );
  const addresses = clientEndpoints?.addresses ?? [];
  const areUsable =
    addresses.length > 0 &&
    addresses.length <= MAX_ADDRESSES &&
    addresses.every((address) => address.host.length <= MAX_HOST_LENGTH);
  if (clientEndpoints !== null && areUsable && !isAdvertised) return clientEndpoints;
  const scheme = AddressScheme[isIPv4(host) ? 'IPv4' : isIPv6(host) ? 'IPv6' : 'DOMAIN_NAME'];
  return { scheme, addresses: [{ host, port }] };
}

/** Health checks for probes. Each returns 200, or 503 with a reason. */
import { certificatesExpireAt } from '@robustmq/broker-common/internal/net';
import type { HttpResponse, Topic } from '@robustmq/core';
import type { KnownQueue } from '../topology/catalog.ts';
import { badRequest, type Call, type Endpoint, endpoint, ok } from './call.ts';
import { nodeNameOf } from './connection-rows.ts';
import type { Json } from './json.ts';
import { filterInSlices } from './listing.ts';
import { visibleQueues } from './queues.ts';

const PASSED = ok({ status: 'ok' });
const MAX_LISTED_QUEUES = 100;
const DAY_MS = 86_400_000;
const DAYS_IN = new Map(Object.entries({ days: 1, weeks: 7, months: 365.25 / 12, years: 365.25 }));

export const healthEndpoints: readonly Endpoint[] = [
  ...['alarms', 'local-alarms'].map((name) =>
    endpoint(`GET health/checks/${name}`, 'Fails while the storage of a queue is full on this node', checkAlarms),
  ),
  ...['health/checks/virtual-hosts', 'health/checks/ready-to-serve-clients', 'healthchecks/node'].map((path) =>
    endpoint(`GET ${path}`, 'Fails while this node is isolated from its cluster', async (call) => checkServing(call)),
  ),
  endpoint(
    'GET aliveness-test/{vhost}',
    'Checks that the virtual host exists and this node serves it',
    async (call) => {
      await call.visibleHost();
      return checkServing(call);
    },
  ),
  endpoint('GET health/checks/port-listener/{port}', 'Fails unless AMQP listens on the port', async (call) => {
    if (!/^\d{1,5}$/.test(call.param('port'))) throw badRequest('the port must be a number');
    const port = Number(call.param('port'));
    const ports = call.managed.listeners().map((listener) => listener.port);
    return ports.includes(port) ? ok({ status: 'ok', port }) : failed('No active listener', { missing: port, ports });
  }),
  endpoint(
    'GET health/checks/protocol-listener/{protocol}',
    'Fails unless the node has such an AMQP listener',
    async (call) => {
      const protocol = call.param('protocol');
      const protocols = call.managed.listeners().map((listener) => listener.protocol);
      const isTls = /^amqp(s|[\w.-]*[/+](ssl|tls))$/i.test(protocol);
      const isPlain = /^amqp(091|0[-_]9[-_]1|10|1[._]0)?$/i.test(protocol);
      if ((isTls && protocols.includes('amqp-tls')) || (isPlain && protocols.includes('amqp')))
        return ok({ status: 'ok', protocol });
      return failed('No active listener', { missing: protocol, protocols });
    },
  ),
  endpoint(
    'GET health/checks/node-is-quorum-critical',
    'Fails if Meta or a replicated queue would lose its majority without another node',
    checkQuorums,
  ),
  endpoint(
    'GET health/checks/certificate-expiration/{within}/{unit}',
    'Fails if a certificate of an AMQP listener expires within this time',
    checkCertificates,
  ),
];

async function checkAlarms(call: Call): Promise<HttpResponse> {
  const { storage, node } = call.managed.ctx;
  if ((await queuesWhoseTopic(call, (topic) => storage.placement.isFull(topic))).length === 0) return PASSED;
  return failed('the storage of a queue is full', { alarms: [{ node: nodeNameOf(node.id), resource: 'disk' }] });
}

function checkServing({ managed }: Call): HttpResponse {
  return managed.ctx.storage.placement.isIsolated() ? failed('this node is isolated from its cluster') : PASSED;
}

async function checkQuorums(call: Call): Promise<HttpResponse> {
  const { storage, node, quorum } = call.managed.ctx;
  const members = await quorum?.().then(
    (found) => found.members,
    () => 'no leader' as const,
  );
  if (members === 'no leader') return failed('Meta has no leader');
  const voters = members?.filter(({ isVoter }) => isVoter) ?? [];
  const others = voters.filter(({ id, isActive }) => id !== node.id && isActive !== false);
  if (voters.length > 1 && voters.some(({ id }) => id === node.id) && 2 * others.length <= voters.length)
    return failed('Meta would lose its majority without this node');
  const critical = await queuesWhoseTopic(call, (topic) => {
    const { copies, healthyCopies } = storage.placement.replicationOf(topic);
    return copies > 1 && Number.isFinite(copies) && 2 * (healthyCopies - 1) <= copies;
  });
  if (critical.length === 0) return PASSED;
  const queues = critical
    .slice(0, MAX_LISTED_QUEUES)
    .map(({ name, identity }) => ({ name, virtual_host: identity.vhost }));
  return failed('some queues would lose the majority of their copies without another node', { queues });
}

async function checkCertificates(call: Call): Promise<HttpResponse> {
  const { config, clock, node } = call.managed.ctx;
  const days = DAYS_IN.get(call.param('unit'));
  if (days === undefined || !/^\d{1,6}$/.test(call.param('within')))
    throw badRequest(`the time must be a number and one of ${[...DAYS_IN.keys()].join(', ')}`);
  const until = clock.wall() + Number(call.param('within')) * days * DAY_MS;
  const expired: Json[] = [];
  for (const { tls, port } of config.listeners ?? []) {
    if (tls === undefined) continue;
    const at = certificatesExpireAt(tls);
    if (at === undefined) return failed(`the certificate of port ${port} cannot be read`);
    if (at <= until)
      expired.push({ node: nodeNameOf(node.id), protocol: 'amqp/ssl', port, expires_on: new Date(at).toISOString() });
  }
  return expired.length === 0 ? PASSED : failed('Certificates expiring', { expired });
}

/** Considers only the queues that the user may see. */
async function queuesWhoseTopic(call: Call, isWanted: (topic: Topic) => boolean): Promise<KnownQueue[]> {
  return filterInSlices(call, await visibleQueues(call), ({ identity, topicName }) => {
    const topic = identity.node === undefined ? call.managed.ctx.storage.topic(topicName) : undefined;
    return topic !== undefined && isWanted(topic);
  });
}

function failed(reason: string, details: Json = {}): HttpResponse {
  return { status: 503, body: { status: 'failed', reason, ...details } };
}

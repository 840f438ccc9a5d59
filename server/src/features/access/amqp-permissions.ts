/** RabbitMQ's permissions in the Admin API's answers about access. The management API changes them. */
import type { Access, AmqpResource, AmqpVerdict } from '@robustmq/broker-common/internal/access';
import { DEFAULT_TENANT } from '@robustmq/broker-common/internal/topics';
import type { Operation } from '@robustmq/core';
import { invalidRequest } from '../../admin/errors.ts';
import { compareText, type ListOrder } from '../../admin/sorted-page.ts';
import type { AmqpPermissionJson, VerdictJson } from './access-json.ts';

const OPERATIONS: readonly Operation[] = ['create', 'delete', 'write', 'read', 'describe'];

export const PERMISSION_ORDER: ListOrder<AmqpPermissionJson> = {
  compare: (a, b) =>
    compareText(a.user, b.user) || compareText(a.vhost, b.vhost) || compareText(a.exchange, b.exchange),
  textOf: ({ user, vhost }) => `${user}\n${vhost}`,
};

export function amqpPermissionsOf(access: Access): AmqpPermissionJson[] {
  return access.store.amqp
    .rows()
    .flatMap(({ user, permissions, topicPermissions }) =>
      [...permissions, ...topicPermissions].map((each) => ({ user, ...each })),
    );
}

/** Tells someone who asks about a topic that the answer may differ over AMQP. */
export function amqpHint(
  access: Access,
  { user = '', resource = 'topic' }: Readonly<Record<string, string>>,
): Pick<VerdictJson, 'hasAmqpPermissions'> {
  return resource === 'topic' && access.store.amqp.get(user) !== undefined ? { hasAmqpPermissions: true } : {};
}

/** Undefined unless the question is about a queue or an exchange. */
export function explainAmqp(access: Access, query: Readonly<Record<string, string>>): VerdictJson | undefined {
  const {
    user = 'anonymous',
    host,
    operation: given = 'read',
    resource,
    name = '',
    vhost,
    routingKey,
    clientId,
  } = query;
  if (resource !== 'amqp-queue' && resource !== 'amqp-exchange') return undefined;
  const operation = given === 'configure' ? 'create' : OPERATIONS.find((each) => each === given);
  if (operation === undefined || Object.values(query).some((value) => typeof value !== 'string'))
    throw invalidRequest(
      'specify one operation and one name',
      `The operations are configure, ${OPERATIONS.join(', ')}`,
    );
  const kind = resource === 'amqp-queue' ? 'queue' : 'exchange';
  const found = access.store.amqp.resourceOf?.(vhost || '/', kind, name || 'amq.default');
  if (found === undefined) throw invalidRequest('this node does not serve AMQP', 'Ask a node that does');
  const routing =
    kind === 'exchange' && routingKey ? { routing: { key: routingKey, clientId: clientId || undefined } } : {};
  const about: AmqpResource = { ...found, amqp: { ...found.amqp, ...routing } };
  const principal = { name: user, tenant: DEFAULT_TENANT, ...(host && { host }) };
  const verdict: AmqpVerdict = access.explain(principal, operation, about);
  const reason = reasonOf(verdict, about);
  return {
    allowed: verdict.allowed,
    role: access.roleOf(principal),
    rule: verdict.rule ?? null,
    isStoredUser: access.hasUser(user),
    ...(reason !== undefined && { reason }),
  };
}

/** Names the permission that has decided on an MQTT name, if any. */
export function mqttReason({ allowed, permission }: AmqpVerdict): Pick<VerdictJson, 'reason'> {
  if (permission === undefined) return {};
  const { right, pattern, isForRoutingKeys } = permission;
  const what = `the ${isForRoutingKeys ? 'topic ' : ''}permission ${right} "${pattern}"`;
  return { reason: `${what} in MQTT's virtual host ${allowed ? 'matches' : 'does not match'}` };
}

function reasonOf(
  { allowed, rule, permission, tag }: AmqpVerdict,
  { name, amqp, isForeign }: AmqpResource,
): string | undefined {
  if (tag !== undefined) return `the user has the tag ${tag} and a permission in the virtual host ${amqp.vhost}`;
  if (permission === undefined)
    return !allowed && rule === undefined && isForeign?.()
      ? `the topic ${name} belongs to another protocol, and no rule matches it`
      : undefined;
  const { right, pattern, isForRoutingKeys } = permission;
  const [what, subject] = isForRoutingKeys ? ['topic permission', amqp.routing?.key] : ['permission', amqp.name];
  return `the ${what} ${right} "${pattern}" in the virtual host ${amqp.vhost} ${allowed ? 'matches' : 'does not match'} ${subject}`;
}

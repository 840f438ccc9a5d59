import { UserPermissions } from '@robustmq/broker-common/internal/access';
import { DEFAULT_HOST } from '../topology/catalog.ts';
import type { Json } from './json.ts';

export function isFromRabbitMq(file: Json): boolean {
  return Boolean(file.rabbit_version ?? file.rabbitmq_version) && file.product_name !== 'RobustMQ';
}

/**
 * The permissions in `/` of the users in RabbitMQ's own export, except administrators. Empty for any other file, which
 * may be written to share its queues with other protocols.
 */
export function migratedUsers(file: Json, users: readonly Json[], permissions: readonly Json[]): UserPermissions[] {
  if (!isFromRabbitMq(file)) return [];
  const admins = new Set(
    users.flatMap(({ name, tags }) =>
      String(tags)
        .split(/\s*,\s*/)
        .includes('administrator')
        ? [name]
        : [],
    ),
  );
  return permissions.flatMap(({ user, vhost, read, write }) => {
    if (vhost !== DEFAULT_HOST || admins.has(user)) return [];
    const permission = { vhost: DEFAULT_HOST, configure: '', read: String(read), write: String(write) };
    return new UserPermissions({ user: String(user), permissions: [permission], topicPermissions: [] });
  });
}

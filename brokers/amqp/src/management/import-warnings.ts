/** Finds where the users of a definitions file may do more here than on RabbitMQ, or lose MQTT. */

import { Bridge } from '@robustmq/broker-common/internal/mqtt';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import { TOPIC_EXCHANGE } from '../bridge/names.ts';
import { Accounts } from './accounts.ts';
import type { Call } from './call.ts';
import { filterInSlices } from './listing.ts';

const MAX_NAMES = 20;
const MANAGEMENT_TAGS = ['management', 'policymaker', 'monitoring', 'administrator'];

export async function importWarnings(
  call: Call,
  names: ReadonlySet<string>,
  separateQueues: readonly string[],
): Promise<string[]> {
  if (names.size === 0 || !Accounts.areSupported(call)) return [];
  const accounts = new Accounts(call);
  const { access } = accounts;
  const permissions = access.store.amqp;
  const users = (await accounts.list()).filter(({ name }) => names.has(name));
  const usersWith = (matches: (user: (typeof users)[number]) => boolean): string[] =>
    users.filter(matches).map(({ name }) => name);
  const rules = await filterInSlices(
    call,
    access.rules(),
    ({ effect, user }) => effect === 'allow' && (names.has(user) || user === '*' || user === ANONYMOUS.name),
  );
  const mayUseMqtt = (name: string): boolean => {
    const user = permissions.get(name);
    const patterns = user?.row.permissions.flatMap(({ write, read }) => [write, read]) ?? [];
    return patterns.some((pattern) => user?.matches(pattern, TOPIC_EXCHANGE));
  };
  const anonymous = access.roleOf(ANONYMOUS);
  const cases: readonly (readonly [string, readonly string[]])[] = [
    [
      `clients without a login have the role ${anonymous}, until you set access.anonymous to refused`,
      anonymous === 'none' ? [] : [ANONYMOUS.name, ...(access.hasUser('guest') ? [] : ['guest'])],
    ],
    [
      'administrators may use all protocols, and the virtual hosts where they have no permission',
      usersWith(({ role }) => role === 'admin'),
    ],
    [
      'existing users keep the role read or write, in all protocols. Set it to none with robust-server user alter',
      usersWith(({ role }) => role === 'read' || role === 'write'),
    ],
    [
      'allow rules apply in addition to the permissions. List them with robust-server acl ls',
      [...new Set(rules.map(({ user }) => user))],
    ],
    [
      'a name without a stored user also gets the role from its token, the login hook or access.external',
      [...names].filter((name) => !access.hasUser(name) && permissions.get(name) !== undefined),
    ],
    [
      'users without a management tag may use the management API for the names that their permissions match',
      usersWith(({ name, tags }) => !!permissions.get(name) && !tags.some((tag) => MANAGEMENT_TAGS.includes(tag))),
    ],
    [
      'permissions allow nothing over MQTT until you set brokers.mqtt.amqpVirtualHost to their virtual host',
      Bridge.of(call.managed.ctx.storage) === undefined ? await filterInSlices(call, names, mayUseMqtt) : [],
    ],
    ['other protocols find these queues under the topic amqp-.NAME, and not under their own names', separateQueues],
  ];
  return cases.filter(([, who]) => who.length > 0).map(([text, who]) => `${listNames(who)}: ${text}`);
}

function listNames(names: readonly string[]): string {
  const more = names.length - MAX_NAMES;
  return names.slice(0, MAX_NAMES).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

/** The routes for the limits of virtual hosts and users, and their form in definitions. */
import type { KnownHost } from '../topology/catalog.ts';
import { HOST_LIMITS, type LimitValues, USER_LIMITS, userLimitsIn } from '../topology/limits.ts';
import { Accounts } from './accounts.ts';
import { badRequest, type Call, type Endpoint, endpoint, NO_CONTENT, ok, requireFound } from './call.ts';
import { type Json, parseName, parseObject } from './json.ts';
import { filterInSlices, sortByName } from './listing.ts';

/** A virtual host or a user. */
interface Limited {
  readonly title: string;
  readonly names: readonly string[];
  readonly current: LimitValues;
  store(name: string, value: number | undefined): Promise<void>;
}

/** In definitions, the limits of a virtual host are a parameter of this component. */
const HOST_COMPONENT = 'vhost-limits';

export const limitEndpoints: readonly Endpoint[] = [
  endpoint('GET vhost-limits', 'The limits of all virtual hosts', async (call) => {
    const limited = call.hosts.filter(({ limits }) => limits.size > 0);
    const visible = await call.pace.map(limited, async (host) => ((await call.maySee(host)) ? [host] : []));
    return ok(hostLimitsToJson(visible.flat()));
  }),
  endpoint('GET vhost-limits/{vhost}', 'The limits of a virtual host', async (call) => {
    await call.visibleHost();
    return ok(hostLimitsToJson(call.hosts));
  }),
  ...changeEndpoints('vhost', HOST_LIMITS, limitedHost),
  endpoint('GET user-limits', 'The limits of all users', async (call) => {
    call.allow('alter', 'list the limits of users');
    return ok(await listUserLimits(call));
  }),
  endpoint('GET user-limits/{user}', 'The limits of a user', async (call) => {
    call.allow('alter', 'list the limits of users');
    const { current: value } = await limitedUser(call, call.param('user'));
    return ok(isEmpty(value) ? [] : [{ user: call.param('user'), value }]);
  }),
  ...changeEndpoints('user', USER_LIMITS, limitedUser),
];

export function hostLimitParameters(hosts: readonly KnownHost[]): Json[] {
  return hostLimitsToJson(hosts).map((json) => ({ ...json, component: HOST_COMPONENT, name: 'limits' }));
}

export function isHostLimits(parameter: Json): boolean {
  return parameter.component === HOST_COMPONENT;
}

/** The caller checks for `alter`. */
export async function listUserLimits(call: Call): Promise<Json[]> {
  const users = Accounts.areSupported(call) ? new Accounts(call).access.users() : [];
  const limited = await filterInSlices(call, users, ({ attributes }) => !isEmpty(userLimitsIn(attributes)));
  return sortByName(limited).map(({ name, attributes }) => ({ user: name, value: userLimitsIn(attributes) }));
}

/** The limits in the `users` of a definitions file, in the form of {@link listUserLimits}. */
export function limitsOfUsers(users: readonly Json[]): Json[] {
  return users.flatMap(({ name, limits }) => (isEmpty(Object(limits)) ? [] : { user: name, value: limits }));
}

export async function importHostLimits(call: Call, vhost: string, { value }: Json): Promise<void> {
  await importLimits(call, await limitedHost(call, vhost), value);
}

export async function importUserLimits(call: Call, { user, value }: Json): Promise<void> {
  if (call.request.params.vhost !== undefined) throw badRequest('an import into one vhost takes no limits of users');
  await importLimits(call, await limitedUser(call, parseName(user, 'user')), value);
}

function changeEndpoints(
  kind: 'vhost' | 'user',
  names: readonly string[],
  find: (call: Call, name: string) => Promise<Limited>,
): Endpoint[] {
  const path = `${kind}-limits/{${kind}}/{name}`;
  const change =
    (valueIn: (call: Call) => number | undefined): Endpoint['handle'] =>
    async (call) => {
      call.allow('alter', `change the limits of the ${kind} ${call.param(kind)}`);
      await setLimit(call, await find(call, call.param(kind)), call.param('name'), valueIn(call));
      return NO_CONTENT;
    };
  return [
    endpoint(
      `PUT ${path}`,
      `Sets ${names.join(' or ')}`,
      change(({ request }) => parseLimit(parseObject(request.body).value)),
    ),
    endpoint(
      `DELETE ${path}`,
      `Clears ${names.join(' or ')}`,
      change(() => undefined),
    ),
  ];
}

/** Sets each limit that is not set yet. @throws PRECONDITION_FAILED afterwards, if any was left out */
async function importLimits(call: Call, target: Limited, values: unknown): Promise<void> {
  const omitted: string[] = [];
  for (const [name, value] of Object.entries(parseObject(values, 'the limits')))
    if (!target.names.includes(name) || !Number.isSafeInteger(value))
      omitted.push(`${name} is unknown or not an integer`);
    else if (target.current[name] === undefined) await setLimit(call, target, name, parseLimit(value));
    else if (target.current[name] !== value) omitted.push(`${name} is already ${target.current[name]}`);
  if (omitted.length > 0) throw badRequest(omitted.join('; '));
}

async function setLimit(call: Call, target: Limited, name: string, value: number | undefined): Promise<void> {
  if (!target.names.includes(name)) throw badRequest(`the limit must be ${target.names.join(' or ')}`);
  await target.store(name, value);
  call.changed(value === undefined ? `clear ${name} of ${target.title}` : `set ${name} of ${target.title} to ${value}`);
}

async function limitedHost({ topology }: Call, vhost: string): Promise<Limited> {
  const { limits } = requireFound(await topology.find(() => topology.catalog.host(vhost)));
  return {
    title: `the vhost ${vhost}`,
    names: HOST_LIMITS,
    current: Object.fromEntries(limits),
    store: (name, value) => topology.setHostLimit(vhost, name, value),
  };
}

async function limitedUser(call: Call, user: string): Promise<Limited> {
  const { access } = new Accounts(call);
  return {
    title: `the user ${user}`,
    names: USER_LIMITS,
    current: userLimitsIn(requireFound(await access.readUser(user)).attributes),
    store: (name, value) =>
      access.setUser(user, {
        exists: true,
        attributes: (before) => {
          const { [name]: _, ...others } = userLimitsIn(before);
          return { ...before, amqpLimits: value === undefined ? others : { ...others, [name]: value } };
        },
      }),
  };
}

function parseLimit(value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value;
  throw badRequest('value must be an integer; a negative one means no limit');
}

function hostLimitsToJson(hosts: readonly KnownHost[]): Json[] {
  return hosts.flatMap(({ name, limits }) =>
    limits.size === 0 ? [] : { vhost: name, value: Object.fromEntries(limits) },
  );
}

function isEmpty(limits: object): boolean {
  return Object.keys(limits).length === 0;
}

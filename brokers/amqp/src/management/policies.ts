/** The routes for policies and operator policies, and their form in queues, exchanges and definitions. */
import { Access, storedPrincipal, type TaggedResource } from '@robustmq/broker-common/internal/access';
import type { FieldTable } from '../model/message.ts';
import { unappliedExchangeArguments, unappliedQueueArguments } from '../queue/unapplied.ts';
import { importedAsPolicies } from '../stored/imported-policies.ts';
import { type KnownExchange, type KnownHost, type KnownQueue, policiesOf } from '../topology/catalog.ts';
import { ClientContext } from '../topology/client-context.ts';
import type { PolicyEntry } from '../topology/entries.ts';
import { loadTable, saveTable } from '../topology/fields.ts';
import { typeOf } from '../topology/policies/applied.ts';
import {
  argumentOf,
  checkDefinition,
  conflictingKeys,
  definitionFrom,
  isKnownKey,
  isSupportedKey,
} from '../topology/policies/definition.ts';
import { allowPolicy } from '../topology/policies/policy-rights.ts';
import { APPLY_TO, type KnownPolicy } from '../topology/policies/policy-set.ts';
import { badRequest, type Call, type Endpoint, endpoint, NO_CONTENT, ok, requireFound } from './call.ts';
import { type Json, parseName, parseObject, parseTable, tableToJson } from './json.ts';
import { listing, sortByName } from './listing.ts';
import { replacing } from './not-replaced.ts';

/** In definitions, operator policies are parameters of this component. */
const OPERATOR_COMPONENT = 'operator_policy';

export const policyEndpoints: readonly Endpoint[] = [...endpointsFor(false), ...endpointsFor(true)];

/** The members of a queue or exchange that describe its policies, and what has no effect on it. */
export function appliedPoliciesToJson(known: KnownQueue | KnownExchange): Json {
  const { applied } = known;
  const skipped = [...applied.regular.skipped, ...applied.operator.skipped].map(({ name, definition }) => ({
    name,
    conflicting_keys: conflictingKeys(definition, typeOf(known)),
  }));
  const [policy, operator] = [applied.regular.policy, applied.operator.policy];
  const unapplied = [policy, operator]
    .flatMap((each) => [...(each?.definition.keys() ?? [])])
    .filter((key) => !applied.arguments.has(argumentOf(key)));
  const ofDeclaration =
    known.kind === 'queue'
      ? unappliedQueueArguments(known.identity, known.arguments)
      : unappliedExchangeArguments(known);
  return {
    policy: policy?.name ?? null,
    operator_policy: operator?.name ?? null,
    effective_policy_definition: tableToJson(definitionFrom(applied.arguments)),
    ...(unapplied.length > 0 && { unapplied_policy_keys: [...new Set(unapplied)] }),
    ...(ofDeclaration.length > 0 && { unapplied_arguments: ofDeclaration }),
    ...(skipped.length > 0 && { skipped_policies: skipped }),
  };
}

/** The policies in a definitions file. `targets` are the exported queues and exchanges. */
export function exportPolicies(hosts: readonly KnownHost[], targets: readonly (KnownQueue | KnownExchange)[]): Json[] {
  return [...hosts.flatMap(({ policies }) => policies.all.map(policyToJson)), ...importedAsPolicies(targets)];
}

export function operatorPolicyParameters(hosts: readonly KnownHost[]): Json[] {
  return hosts
    .flatMap(({ operatorPolicies }) => operatorPolicies.all.map(policyToJson))
    .map(({ vhost, name, ...value }) => ({ vhost, component: OPERATOR_COMPONENT, name, value }));
}

export function isOperatorPolicy(parameter: Json): boolean {
  return parameter.component === OPERATOR_COMPONENT;
}

/**
 * Sets a policy, or a parameter that is an operator policy, from a definitions file. Unknown keys do not prevent the
 * others from applying.
 * @returns what was not imported, if anything
 * @throws PRECONDITION_FAILED
 */
export async function importPolicy(call: Call, vhost: string, item: Json): Promise<string | undefined> {
  const isOperator = isOperatorPolicy(item);
  const json = isOperator ? parseObject(item.value, 'value') : item;
  const { name } = item;
  const host = call.topology.catalog.host(vhost);
  if (host === undefined) throw badRequest(`vhost ${vhost} not found`);
  const existing = policiesOf(host, { isOperator }).get(String(name));
  const before = existing && describe({ ...existing, definition: saveTable(existing.definition) });
  const entry = await replacing(existing !== undefined, async () => {
    const parsed = parsePolicy(call, { vhost, name, isOperator }, json);
    if (describe(parsed) !== before) await putPolicy(call, parsed);
    return parsed;
  });
  const keys = unappliedKeys(loadTable(entry.definition), isOperator);
  return keys.length === 0 ? undefined : `imported, but these keys have no effect: ${keys.join(', ')}`;
}

function endpointsFor(isOperator: boolean): Endpoint[] {
  const [path, what] = isOperator ? ['operator-policies', 'operator policy'] : ['policies', 'policy'];
  const list: Endpoint['handle'] = (call) => {
    call.allow('describe-configs', 'list policies', { tag: 'management', vhost: call.request.params.vhost });
    const hosts = call.hosts.filter(({ name }) => call.mayAs('describe-configs', { tag: 'management', vhost: name }));
    const all = hosts.flatMap((host) => sortByName(policiesOf(host, { isOperator }).all));
    return listing(call, all, policyWithUnappliedKeys);
  };
  const policymaker = (call: Call): TaggedResource['amqp'] | undefined =>
    isOperator ? undefined : { tag: 'policymaker', vhost: call.param('vhost') };
  const find = (call: Call): KnownPolicy => requireFound(policiesOf(call.host, { isOperator }).get(call.param('name')));
  return [
    endpoint(`GET ${path}`, `Every ${what}`, list),
    endpoint(`GET ${path}/{vhost}`, `Every ${what} of a virtual host`, list),
    endpoint(`GET ${path}/{vhost}/{name}`, `One ${what}`, async (call) => {
      call.allow('describe-configs', 'read policies', policymaker(call));
      return ok(policyWithUnappliedKeys(find(call)));
    }),
    endpoint(`PUT ${path}/{vhost}/{name}`, `Creates or replaces one ${what}`, async (call) => {
      call.allow('alter', 'set policies', policymaker(call));
      const key = { vhost: call.host.name, name: call.param('name'), isOperator };
      const entry = parsePolicy(call, key, parseObject(call.request.body));
      const unapplied = unappliedKeys(loadTable(entry.definition), isOperator);
      // RabbitMQ's storage keys are accepted and reported, so that tools can apply a configuration written for it
      const unknown = unapplied.filter((each) => !isKnownKey(each) || isSupportedKey(each));
      if (unknown.length > 0)
        throw badRequest(
          `no ${what} can set ${unknown.join(', ')}. Priorities, the queue type and single active consumers are fixed by a queue's arguments, and federation is not supported`,
        );
      const isNew = policiesOf(call.host, { isOperator }).get(entry.name) === undefined;
      await putPolicy(call, entry);
      return isNew ? { status: 201 } : NO_CONTENT;
    }),
    endpoint(`DELETE ${path}/{vhost}/{name}`, `Deletes one ${what}`, async (call) => {
      call.allow('alter', 'delete policies', policymaker(call));
      await call.topology.catchUp();
      const policy = find(call);
      await call.topology.deletePolicy(policy);
      call.changed(`delete the ${what} ${policy.name} in the vhost ${policy.vhost}`);
      return NO_CONTENT;
    }),
  ];
}

/** @throws PRECONDITION_FAILED */
function parsePolicy(call: Call, key: { vhost: string; name: unknown; isOperator: boolean }, json: Json): PolicyEntry {
  const name = parseName(key.name, 'name');
  const { pattern } = json;
  const [applyTo, priority] = [json['apply-to'] ?? 'all', json.priority ?? 0];
  if (name === '') throw badRequest('a policy needs a name');
  if (typeof pattern !== 'string') throw badRequest('pattern must be a regular expression, such as "^orders"');
  if (typeof applyTo !== 'string' || !APPLY_TO.has(applyTo))
    throw badRequest(`apply-to must be one of ${[...APPLY_TO.keys()].join(', ')}`);
  if (typeof priority !== 'number' || !Number.isFinite(priority)) throw badRequest('priority must be a number');
  const definition = parseTable(parseObject(json.definition, 'definition'));
  if (definition.size === 0) throw badRequest('definition must have at least one key, such as {"max-length": 1000}');
  checkDefinition(name, definition);
  const user = storedPrincipal(call.request.principal);
  const { accessControl } = call.managed.ctx;
  const userGeneration = accessControl instanceof Access ? accessControl.generationOf(user.name) : 0;
  const scope = !call.may('alter') && ({ isConfined: true, userGeneration } as const);
  return {
    ...key,
    ...scope,
    kind: 'policy',
    name,
    pattern,
    applyTo,
    priority,
    definition: saveTable(definition),
    user,
  };
}

async function putPolicy(call: Call, entry: PolicyEntry): Promise<void> {
  const { vhost, name, isOperator } = entry;
  const { ctx } = call.managed;
  const definition = loadTable(entry.definition);
  const { principal } = call.request;
  const client = new ClientContext(ctx, call.topology, vhost, principal, principal.name);
  const table = new Map([...definition].map(([key, field]) => [argumentOf(key), field]));
  await allowPolicy(client, entry, table);
  await call.topology.putPolicy(entry);
  call.changed(`set the ${isOperator ? 'operator ' : ''}policy ${name} in the vhost ${vhost}: ${describe(entry)}`);
  call.topology.store.unapplied.report('policy', entry, unappliedKeys(definition, isOperator));
}

function describe({ pattern, applyTo, priority, definition }: PolicyEntry): string {
  return JSON.stringify({ pattern, 'apply-to': applyTo, priority, definition: tableToJson(loadTable(definition)) });
}

function unappliedKeys(definition: FieldTable, isOperator: boolean): string[] {
  return [...definition.keys()].filter((key) => !isSupportedKey(key, isOperator));
}

function policyToJson({ vhost, name, pattern, applyTo, definition, priority }: KnownPolicy): Json {
  return { vhost, name, pattern, 'apply-to': applyTo, definition: tableToJson(definition), priority };
}

function policyWithUnappliedKeys(policy: KnownPolicy): Json {
  const keys = unappliedKeys(policy.definition, policy.isOperator);
  return { ...policyToJson(policy), ...(keys.length > 0 && { unapplied_keys: keys }) };
}

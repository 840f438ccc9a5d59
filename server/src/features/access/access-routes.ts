import {
  type Access,
  checkRule,
  type Rule,
  rulesOf,
  type UserChange,
  userUnknown,
} from '@robustmq/broker-common/internal/access';
import type { Operation, Quota, Resource } from '@robustmq/core';
import { validateData } from '@robustmq/core/internal/config';
import { RULE_SCHEMA, type RuleValues } from '@robustmq/core/internal/settings';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { type ByName, documented } from '../../admin/openapi.ts';
import {
  compareText,
  type ListOrder,
  PAGE_QUERY,
  type PageQuery,
  pageRequest,
  sortedPage,
} from '../../admin/sorted-page.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { accessImportRoute } from './access-import-route.ts';
import {
  QUOTAS,
  type QuotasJson,
  RULES,
  type RuleJson,
  type RulesJson,
  SET_QUOTA,
  SET_USER,
  USERS,
  type UserJson,
  type UsersJson,
  type VerdictJson,
} from './access-json.ts';
import { amqpHint, amqpPermissionsOf, explainAmqp, mqttReason, PERMISSION_ORDER } from './amqp-permissions.ts';
import { warnOfDifferingNodes } from './differing-nodes.ts';
import { warnOfMissingOwners } from './missing-owners.ts';
import { mqttResource } from './mqtt-resource.ts';
import { permissionRoutes } from './permission-routes.ts';

type Paged = { Querystring: PageQuery };
type ListedUser = ReturnType<Access['users']> extends Iterable<infer User> ? User : never;

const USER_ORDER: ListOrder<ListedUser> = {
  compare: (a, b) => compareText(a.name, b.name),
  textOf: ({ name }) => name,
};

const RULE_ORDER: ListOrder<Rule> = {
  compare: (a, b) =>
    compareText(a.user, b.user) ||
    compareText(a.resource, b.resource) ||
    compareText(a.name, b.name) ||
    compareText(a.operation, b.operation) ||
    compareText(a.effect, b.effect) ||
    compareText(a.host, b.host),
  textOf: ({ user, name }) => `${user}\n${name}`,
};

const QUOTA_ORDER: ListOrder<Quota> = {
  compare: (a, b) =>
    compareText(a.user, b.user) || compareText(a.clientId, b.clientId) || compareText(a.protocol, b.protocol),
  textOf: ({ user = '', clientId = '' }) => `${user}\n${clientId}`,
};

export const feature: NodeFeature = (app, context, parts) => {
  warnOfMissingOwners(context, parts);
  warnOfDifferingNodes(context, parts);
  accessRoutes(app, context);
  permissionRoutes(app, context);
  accessImportRoute(app, context, parts.config);
};

/** Routes for users, access rules and quotas. */
function accessRoutes(app: FastifyInstance, context: AdminContext): void {
  const { access, clock } = context;
  app.get<Paged>(
    USERS,
    documented({ summary: 'Users and their roles', query: PAGE_QUERY, responses: { 200: 'the users', 400: 'error' } }),
    async (request): Promise<UsersJson> => {
      allow(request, 'alter');
      const wanted = pageRequest(request.query);
      if (wanted === undefined) return { users: [...access.users()].sort(USER_ORDER.compare).map(userJson) };
      const { page, total } = await sortedPage<ListedUser>(clock, access.users(), USER_ORDER, wanted);
      return { users: page.map(userJson), total };
    },
  );

  app.put<ByName & { Body: UserChange }>(
    `${USERS}/:name`,
    documented({
      summary: 'Creates a user, or changes its role or password',
      authorize(request) {
        // any user may change their own password
        const {
          client,
          params: { name },
          body,
        } = request;
        const isOwnPassword = client?.name === name && !('role' in Object(body)) && access.hasUser(name);
        allow(request, isOwnPassword ? 'connect' : 'alter');
      },
      body: SET_USER,
      responses: { 204: 'done', 400: 'error', 409: 'error' },
    }),
    async (request, reply) => {
      await access.setUser(request.params.name, request.body);
      return reply.code(204).send();
    },
  );

  app.delete<ByName & { Querystring: { revoke?: string } }>(
    `${USERS}/:name`,
    documented({
      summary: 'Deletes a user and its access rules',
      query: {
        revoke: 'true: refuse every certificate, token and hook login with this name, which need not be a user',
      },
      authorize: (request) => allow(request, 'alter'),
      responses: { 204: 'deleted', 404: 'error' },
    }),
    async (request, reply) => {
      const { name } = request.params;
      const { revoke = 'false' } = request.query;
      if (revoke === 'true') await access.store.deleteUser(name, true);
      else if (revoke !== 'false') throw invalidRequest('revoke must be true or false');
      else if (!(await access.deleteUser(name))) throw userUnknown(name);
      return reply.code(204).send();
    },
  );

  app.get<Paged>(
    RULES,
    documented({ summary: 'Access rules', query: PAGE_QUERY, responses: { 200: 'the rules', 400: 'error' } }),
    async (request): Promise<RulesJson> => {
      allow(request, 'alter');
      const fixed = new Set(access.fixedRules);
      const ruleJson = (rule: Rule): RuleJson => ({ ...rule, from: fixed.has(rule) ? 'settings' : 'cluster' });
      const wanted = pageRequest(request.query);
      const all = amqpPermissionsOf(access);
      const shown = wanted && (await sortedPage(clock, all, PERMISSION_ORDER, { ...wanted, skip: 0 }));
      const amqp = all.length > 0 && { amqpPermissions: shown?.page ?? all };
      if (wanted === undefined) return { rules: [...access.rules()].map(ruleJson), ...amqp };
      const { page, total } = await sortedPage(clock, access.rules(), RULE_ORDER, wanted);
      return { rules: page.map(ruleJson), total, ...amqp };
    },
  );

  app.post<{ Body: RuleValues }>(
    RULES,
    documented({
      summary: 'Adds a rule for each of its operations',
      authorize: (request) => allow(request, 'alter'),
      body: RULE_SCHEMA,
      responses: { 204: 'added', 400: 'error' },
    }),
    async (request, reply) => {
      const rules = rulesIn(request.body);
      // all operations of the request are added, or none
      for (const rule of rules) checkRule(rule);
      for (const rule of rules) await access.addRule(rule);
      return reply.code(204).send();
    },
  );

  app.delete<{ Body: RuleValues }>(
    RULES,
    documented({
      summary: 'Deletes rules; specify them as they were added',
      authorize: (request) => allow(request, 'alter'),
      body: RULE_SCHEMA,
      responses: { 200: 'the number of rules deleted', 400: 'error' },
    }),
    async (request): Promise<{ deleted: number }> => {
      const rules = rulesIn(request.body);
      let deleted = 0;
      for (const rule of rules) if (await access.deleteRule(rule)) deleted++;
      return { deleted };
    },
  );

  app.get<Paged>(
    QUOTAS,
    documented({
      summary: 'User and client quotas, per second and per node',
      query: PAGE_QUERY,
      responses: { 200: 'the quotas', 400: 'error' },
    }),
    async (request): Promise<QuotasJson> => {
      allow(request, 'alter');
      const wanted = pageRequest(request.query);
      if (wanted === undefined) return { quotas: [...access.quotas()] };
      const { page, total } = await sortedPage(clock, access.quotas(), QUOTA_ORDER, wanted);
      return { quotas: page, total };
    },
  );

  app.put<{ Body: Quota }>(
    QUOTAS,
    documented({
      summary: 'Sets the quota for these names, or deletes it if no limit is given',
      authorize: (request) => allow(request, 'alter'),
      body: SET_QUOTA,
      responses: { 204: 'done', 400: 'error' },
    }),
    async (request, reply) => {
      await access.setQuota(request.body);
      return reply.code(204).send();
    },
  );

  app.get<{ Querystring: Readonly<Record<string, string>> }>(
    `${RULES}/explain`,
    documented({
      summary: 'Whether a user may do something, and which rule decides',
      query: ['user', 'operation', 'resource', 'name', 'host', 'clientId', 'vhost', 'routingKey'],
      responses: { 200: 'the decision', 400: 'error' },
    }),
    async (request) => {
      allow(request, 'alter');
      return (
        explainAmqp(access, request.query) ?? { ...explain(context, request.query), ...amqpHint(access, request.query) }
      );
    },
  );
}

function userJson({ name, role, scram, passwordHash }: ListedUser): UserJson {
  return {
    name,
    role,
    hasPassword: Object.keys(scram).length > 0 || passwordHash !== undefined,
    ...(passwordHash && { importedHash: passwordHash.algorithm }),
  };
}

function rulesIn({ host = '*', name = '', ...rule }: RuleValues): Rule[] {
  return rulesOf({ ...rule, host, name });
}

function explain(context: AdminContext, query: Readonly<Record<string, string>>): VerdictJson {
  const { access } = context;
  const { user = 'anonymous', host, operation = 'read', resource = 'topic', name = '', clientId } = query;
  const problems = validateData({ effect: 'allow', user, operations: [operation], resource, name }, RULE_SCHEMA);
  if (problems.length > 0 || operation === 'all')
    throw invalidRequest(
      problems[0]?.message ?? 'specify one operation',
      'For example ?user=alice&operation=read&name=orders',
    );
  const principal = { name: user, tenant: 'default', ...(host && { host }), ...(clientId && { clientId }) };
  // validated by the rule schema above
  const about =
    resource === 'mqtt-topic' ? mqttResource(context, principal, name) : ({ type: resource, name } as Resource);
  const verdict = access.explain(principal, operation as Operation, about);
  const { allowed, rule } = verdict;
  const mqttOnlyRule =
    !allowed &&
    rule === undefined &&
    about.type === 'mqtt-topic' &&
    access.explain(principal, operation as Operation, { ...about, isMqttOnly: () => true }).rule;
  return {
    allowed,
    role: access.roleOf(principal),
    rule: rule ?? null,
    isStoredUser: access.hasUser(user),
    ...mqttReason(verdict),
    ...(mqttOnlyRule && { mqttOnlyRule }),
  };
}

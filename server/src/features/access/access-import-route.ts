import { type Access, checkRule, HASH_ALGORITHMS } from '@robustmq/broker-common/internal/access';
import { DEFAULT_TENANT } from '@robustmq/broker-common/internal/topics';
import type { JsonSchema, Role } from '@robustmq/core';
import { ROLES, RULE_OPERATIONS, RULE_RESOURCES } from '@robustmq/core/internal/broker';
import type { Config } from '@robustmq/core/internal/config';
import { clientPorts } from '@robustmq/core/internal/settings';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { ACCESS_IMPORT, type AccessImportJson, type AccessImportResultJson, IMPORT_LIMITS } from './access-json.ts';

/** The route that takes over the users and rules of another broker, in batches. */
export function accessImportRoute(app: FastifyInstance, { access }: AdminContext, config: Config): void {
  app.post<{ Body: AccessImportJson }>(
    ACCESS_IMPORT,
    documented({
      summary: "Adds rules, and then users with another broker's password hashes; can be repeated",
      authorize: (request) => allow(request, 'alter'),
      body: IMPORT_SCHEMA,
      responses: { 200: 'the outcome for each user', 400: 'error' },
      // the automatic audit line would contain hashes, and name only the first few users
      config: { isUnaudited: true },
    }),
    async (request): Promise<AccessImportResultJson> => {
      const { body } = request;
      for (const rule of body.rules ?? []) checkRule(rule);
      const audit = (about: string): void => {
        if (body.validateOnly !== true && request.client !== undefined)
          access.changed(request.client, 'alter', { type: 'cluster' }, about);
      };
      const result = await importAccess(access, body, audit).catch((error: unknown) => {
        const names = (body.users ?? []).map(({ name }) => name);
        audit(
          `failed, and may have been applied: import ${body.rules?.length ?? 0} rules and ${JSON.stringify(names)}`,
        );
        throw error;
      });
      return { ...result, ...widerAccessIn(config) };
    },
  );
}

/** The settings through which clients can get more access than they had on the other broker. */
function widerAccessIn(config: Config): Pick<AccessImportResultJson, 'externalRole' | 'bridgeUsers'> {
  const bridges = config.brokers.flatMap(({ config: { bridges } }) => (Array.isArray(bridges) ? bridges : []));
  const bridgeUsers = bridges.flatMap((bridge) => bridge?.remoteUsername ?? []);
  return {
    ...(clientPorts(config).some(({ tls }) => tls?.clientAuthorities !== undefined) && {
      externalRole: config.access.external,
    }),
    ...(bridgeUsers.length > 0 && { bridgeUsers }),
  };
}

async function importAccess(
  access: Access,
  { users = [], rules = [], ...options }: AccessImportJson,
  audit: (about: string) => void,
): Promise<AccessImportResultJson> {
  const roleOf = (name: string): Role => access.roleOf({ name, tenant: DEFAULT_TENANT });
  const added = await access.importRules(rules, options);
  for (const rule of added) audit(`import the rule ${JSON.stringify(rule)}`);
  const before = users.map(({ name }) => (access.hasUser(name) ? { role: roleOf(name) } : {}));
  const results = await access.importUsers(users, options);
  for (const [at, { name, role }] of users.entries()) {
    const outcome = results[at]?.outcome;
    if (outcome === 'created' || outcome === 'replaced')
      audit(`import the user ${JSON.stringify({ name, role, outcome })}`);
  }
  return {
    users: results.map((result, at) => ({ ...result, ...before[at] })),
    rulesAdded: added.length,
    anonymousRole: roleOf('anonymous'),
  };
}

const text: JsonSchema = { type: 'string', maxLength: IMPORT_LIMITS.characters };
const filledText: JsonSchema = { ...text, minLength: 1 };

const IMPORT_SCHEMA = objectSchema([], {
  users: listOf(['name', 'role'], {
    name: text,
    role: { type: 'string', enum: ROLES },
    password: filledText,
    passwordHash: objectSchema(['algorithm', 'salt', 'hash'], {
      algorithm: { type: 'string', enum: HASH_ALGORITHMS },
      salt: { ...text, description: 'In base64' },
      hash: { ...text, description: 'In base64' },
      iterations: { type: 'integer', description: 'For pbkdf2-sha512 and argon2id' },
      memoryKiB: { type: 'integer', description: 'For argon2id' },
      parallelism: { type: 'integer', description: 'For argon2id' },
    }),
  }),
  rules: listOf(['effect', 'user', 'host', 'operation', 'resource', 'name'], {
    effect: { type: 'string', enum: ['allow', 'deny'] },
    user: filledText,
    host: filledText,
    operation: { type: 'string', enum: RULE_OPERATIONS },
    resource: { type: 'string', enum: RULE_RESOURCES },
    name: text,
    mqttOnly: { type: 'boolean' },
  }),
  overwrite: { type: 'boolean', description: 'Replace users that differ, except admins, and restore deleted ones' },
  narrow: { type: 'boolean', description: 'Let MQTT-only rules replace the same rules without that limit' },
  validateOnly: { type: 'boolean' },
});

function listOf(required: readonly string[], properties: Readonly<Record<string, JsonSchema>>): JsonSchema {
  return { type: 'array', maxItems: IMPORT_LIMITS.items, items: objectSchema(required, properties) };
}

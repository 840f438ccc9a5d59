/**
 * Users, rules and quotas as they are stored in Meta: `user/<name>`, `deleted-user/<name>`, `acl/<hash>` and
 * `quota/<hash>`.
 */
import { createHash } from 'node:crypto';
import type { Quota, Role, ScramKeys, ScramMechanism } from '@robustmq/core';
import { ROLES, RULE_OPERATIONS, RULE_RESOURCES } from '@robustmq/core/internal/broker';
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import type { PasswordHash } from './password-hash.ts';
import type { Rule } from './rules.ts';

export const USER_PREFIX = 'user/';
export const DELETED_USER_PREFIX = 'deleted-user/';
export const RULE_PREFIX = 'acl/';
export const QUOTA_PREFIX = 'quota/';

export interface UserRow {
  readonly role: Role;
  /** By mechanism. A user without keys or a hash has no password, and logs in with a certificate or a token. */
  readonly keys: { readonly [M in ScramMechanism]?: ScramKeys };
  /**
   * Imported from another broker, and kept until the password changes. Any keys are of the same password.
   */
  readonly passwordHash?: PasswordHash;
  readonly attributes?: UserAttributes;
  /** The password was an unexpanded reference, and was removed. Any change of the user clears this. */
  readonly isPasswordRevoked?: true;
}

/** JSON values that a broker's management API keeps with a user, by broker name. Only AMQP's tags affect access. */
export type UserAttributes = Readonly<Record<string, unknown>>;

/** The JSON form of a user row. Salts and keys are in base64. */
interface StoredUser {
  readonly role: Role;
  readonly keys: Readonly<Record<string, readonly [salt: string, iterations: number, stored: string, server: string]>>;
  readonly passwordHash?: PasswordHash;
  readonly attributes?: UserAttributes;
  readonly isPasswordRevoked?: true;
}

const storedUser = rowCodec<StoredUser>('U', 1, ({ role, keys, passwordHash, attributes, isPasswordRevoked }) => {
  if (!isOneOf(ROLES, role) || typeof keys !== 'object' || keys === null) throw new Error('a field is missing');
  // the cast is safe because `encode` below wrote the row
  return {
    role,
    keys,
    ...(passwordHash !== undefined && { passwordHash }),
    ...(attributes !== undefined && { attributes }),
    ...(isPasswordRevoked === true && { isPasswordRevoked }),
  } as StoredUser;
});

export const userCodec: RowCodec<UserRow> = {
  encode: ({ keys, ...others }) =>
    storedUser.encode({
      ...others,
      keys: Object.fromEntries(
        Object.entries(keys).map(([mechanism, { salt, iterations, storedKey, serverKey }]) => [
          mechanism,
          [toBase64(salt), iterations, toBase64(storedKey), toBase64(serverKey)],
        ]),
      ),
    }),
  decode: (value, key) => {
    const { keys, ...others } = storedUser.decode(value, key);
    return {
      ...others,
      keys: Object.fromEntries(
        Object.entries(keys).map(([mechanism, [salt, iterations, stored, server]]) => [
          mechanism,
          { salt: fromBase64(salt), iterations, storedKey: fromBase64(stored), serverKey: fromBase64(server) },
        ]),
      ),
    };
  },
};

/** Meta's keys are limited to 512 bytes, which the prefix plus a long name can exceed. User names never contain `*`. */
export function deletedUserKey(name: string): string {
  return name.length <= 150 ? name : `*${digestOf(name)}`;
}

/** The row stays when a user of that name is created again. Such a user is the name's next generation. */
export interface DeletedUserRow {
  /** How many users of this name were deleted. */
  readonly generations?: number;
  /** The last generation that was revoked, which includes those before it. */
  readonly revoked?: number;
  /** Their deny rules for topics and MQTT names. They still limit what outlives a user, such as an AMQP policy. */
  readonly denials?: readonly Denial[];
}

/** It applies to this generation and the earlier ones. */
type Denial = Rule & { readonly generation?: number };

const MAX_DENIALS_BYTES = 32 * 1024;

/** If the deny rules do not fit in a row, one rule for all topics replaces those of earlier generations, or all. */
export function deletedUserRow(user: string, rules: readonly Rule[], before: DeletedUserRow = {}): DeletedUserRow {
  const generation = before.generations ?? 0;
  const own = rules
    .filter((rule) => rule.user === user && rule.effect === 'deny' && ['topic', 'mqtt-topic'].includes(rule.resource))
    .map((rule) => ({ ...rule, generation }));
  const merged = new Map([...(before.denials ?? []), ...own].map((rule) => [ruleKey(rule), rule]));
  const denyAll: Rule = { effect: 'deny', user, host: '*', operation: 'all', resource: 'topic', name: '*' };
  const denials = [[...merged.values()], [{ ...denyAll, generation: generation - 1 }, ...own]].find(
    (all) => Buffer.byteLength(JSON.stringify(all)) <= MAX_DENIALS_BYTES,
  );
  return { ...before, generations: generation + 1, denials: denials ?? [{ ...denyAll, generation }] };
}

export const deletedUserCodec: RowCodec<DeletedUserRow> = rowCodec('G', 1, (json) => json);

const storedRule: RowCodec<Rule> = rowCodec('A', 1, (json) => {
  const { effect, user, host, operation, resource, name } = json;
  if (
    (effect !== 'allow' && effect !== 'deny') ||
    typeof user !== 'string' ||
    typeof host !== 'string' ||
    typeof name !== 'string' ||
    !isOneOf(RULE_OPERATIONS, operation) ||
    !isOneOf(RULE_RESOURCES, resource)
  )
    throw new Error('a field is missing');
  return { effect, user, host, operation, resource, name };
});

/** `mqttOnly` is stored as this prefix of the rule's host. */
const MQTT_ONLY = 'mqtt-only ';

export const ruleCodec: RowCodec<Rule> = {
  encode: ({ mqttOnly, ...rule }) =>
    storedRule.encode(mqttOnly === true ? { ...rule, host: MQTT_ONLY + rule.host } : rule),
  decode: (value, key) => {
    const rule = storedRule.decode(value, key);
    return rule.host.startsWith(MQTT_ONLY)
      ? { ...rule, host: rule.host.slice(MQTT_ONLY.length), mqttOnly: true }
      : rule;
  },
};

// the quota was validated before it was written
export const quotaCodec: RowCodec<Quota> = rowCodec('Q', 1, (json) => json as Quota);

/** Equal rules have equal keys, so a rule is stored only once. An MQTT-only rule replaces its wider form. */
export function ruleKey({ effect, user, host, operation, resource, name }: Rule): string {
  return digestOf(JSON.stringify([effect, user, host, operation, resource, name]));
}

export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 32);
}

function isOneOf<T>(all: readonly T[], value: unknown): value is T {
  return (all as readonly unknown[]).includes(value);
}

function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

function fromBase64(text: string): Buffer {
  return unpooledCopy(Buffer.from(text, 'base64'));
}

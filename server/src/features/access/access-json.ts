/** Users and rules as the Admin API represents them. */
import type { ImportedUser, ImportOptions, Rule, UserImportResult } from '@robustmq/broker-common/internal/access';
import type { JsonSchema, Quota, Role } from '@robustmq/core';
import { ROLES } from '@robustmq/core/internal/cli';
import { objectSchema } from '../../admin/object-schema.ts';

export const USERS: string = '/api/v1/users';
export const RULES: string = '/api/v1/rules';
export const ACCESS_IMPORT: string = '/api/v1/access/import';

export const IMPORT_LIMITS = {
  /** Of users, and of rules, per request. */
  items: 1000,
  /** Of a password, and of the user and the name in a rule. */
  characters: 1024,
} as const;

export const QUOTAS: string = '/api/v1/quotas';

const rate: JsonSchema = { type: 'number', exclusiveMinimum: 0 };
const name: JsonSchema = { type: 'string', minLength: 1, maxLength: 1000 };

export const SET_QUOTA: JsonSchema = objectSchema([], {
  user: name,
  clientId: name,
  protocol: name,
  bytesIn: rate,
  bytesOut: rate,
  messagesIn: rate,
  messagesOut: rate,
});

export const SET_USER: JsonSchema = objectSchema([], {
  role: { type: 'string', enum: ROLES },
  password: { type: 'string', minLength: 1, maxLength: 1024 },
  exists: { type: 'boolean', description: 'false: fail if the user exists; true: fail if it does not' },
});

export interface UserJson {
  readonly name: string;
  readonly role: Role;
  readonly hasPassword: boolean;
  /** The algorithm of the hash that the user was imported with, until its password changes. */
  readonly importedHash?: string;
}

/** `total` is the number of matching items, and is set if the request asked for a page of them. */
type Listing<Name extends string, Item> = Readonly<Record<Name, readonly Item[]>> & { readonly total?: number };

export type UsersJson = Listing<'users', UserJson>;
export type RulesJson = Listing<'rules', RuleJson> & {
  /** Absent if there are none. `search` and `limit` apply to them too. */
  readonly amqpPermissions?: readonly AmqpPermissionJson[];
};
export type QuotasJson = Listing<'quotas', Quota>;

export interface AccessImportJson extends ImportOptions {
  readonly users?: readonly ImportedUser[];
  readonly rules?: readonly Rule[];
}

export interface AccessImportResultJson {
  /** In the order of the request. `role` is the role that the user had before, if it existed. */
  readonly users: readonly (UserImportResult & { readonly role?: Role })[];
  /** The number of rules that did not exist, or were narrowed. */
  readonly rulesAdded: number;
  /** The role of clients that do not log in. */
  readonly anonymousRole: Role;
  /** The role of a client certificate that names no user, if a listener accepts certificates. */
  readonly externalRole?: Role;
  /** The user names with which this node's MQTT bridges log in to other brokers, if any. */
  readonly bridgeUsers?: readonly string[];
}

export interface RuleJson extends Rule {
  /** `settings` for rules that only the configuration can change. */
  readonly from: 'settings' | 'cluster';
}

/** A RabbitMQ permission, or with `exchange` a topic permission. */
export interface AmqpPermissionJson {
  readonly user: string;
  readonly vhost: string;
  readonly exchange?: string;
  readonly configure?: string;
  readonly write: string;
  readonly read: string;
}

export interface VerdictJson {
  readonly allowed: boolean;
  /** For a queue or an exchange: the RabbitMQ permission or tag that decides, or why none applies. */
  readonly reason?: string;
  /** For a topic: the user has RabbitMQ permissions, which this answer does not include. */
  readonly hasAmqpPermissions?: true;
  readonly role: Role;
  readonly rule: Rule | null;
  /** A rule that matches, but does not apply because the name reaches beyond MQTT's own topics. */
  readonly mqttOnlyRule?: Rule;
  /** If false, a certificate, a token or the login hook may give the client another role than `role`. */
  readonly isStoredUser: boolean;
}

/** Authentication and authorization. The node implements these interfaces, and brokers call them. */
/** The identity behind a request. */
export interface Principal {
  readonly name: string;
  /** Every name that a client uses is resolved inside this tenant. For now it is `default` for all clients. */
  readonly tenant: string;
  /** Set for a principal that is not a user of the cluster, such as one identified by a certificate or a token. */
  readonly role?: Role;
  /** The id that the client chose for itself. Rules may refer to it. */
  readonly clientId?: string;
  /** The address it connects from. */
  readonly host?: string;
  /** Wall time at which its token expires and all access ends. */
  readonly until?: number;
}

/**
 * The permissions that apply unless a rule says otherwise. `read` can read and list. `write` can also write and create
 * topics. `admin` can do everything, regardless of rules. `none` can do only what rules allow.
 */
export type Role = 'none' | 'read' | 'write' | 'admin';

export const ROLES: readonly Role[] = ['none', 'read', 'write', 'admin'];

/** The credentials that a client presents, independent of the protocol. */
export interface Login {
  readonly protocol: string;
  /** The address it connects from. */
  readonly host: string;
  readonly clientId?: string;
  readonly user?: string;
  readonly password?: Uint8Array | string;
  /** `login` rejects with a retryable error, instead of refusing, if the node cannot decide for now. */
  readonly canRetry?: true;
  /** A self-contained token, such as a JWT. */
  readonly token?: string;
  /** The subject of a client certificate that the listener has verified. */
  readonly certificate?: string;
  /** The client is a web page of another site, and gets in only with a password or a token. */
  readonly isCrossSite?: true;
}

/** Authenticates the clients of all protocols. */
export interface Authenticator {
  /**
   * Identifies a client that presents no credentials, from its connection alone. Returns undefined if the client must
   * log in.
   */
  unnamed(login: Login): Principal | undefined;
  /**
   * Resolves to undefined if the login is refused. Failed logins take as long as successful ones, and longer after
   * repeated failures.
   */
  login(login: Login): Promise<Principal | undefined>;
  /**
   * Returns the stored keys for SCRAM, where clients prove that they know the password instead of sending it. For an
   * unknown user, returns keys that match no password.
   */
  scramKeys(user: string, mechanism: ScramMechanism): ScramKeys;
  /** Returns the quota meter for an authenticated client. */
  meter(principal: Principal, client: { readonly clientId: string; readonly protocol: string }): QuotaMeter;
  /**
   * False once the user is deleted or may no longer connect, its password has changed, or its token has expired. Pass
   * the object that the login returned.
   */
  isValid(principal: Principal): boolean;
  /** Whether a user of this name was deleted, and not created again. */
  isDeleted(user: string): boolean;
  /** Calls `listener` after users or rules have changed, since connected clients may have lost permissions. */
  onChange(listener: () => void): void;
  /** Completes a SCRAM login. `isRight` says whether the client's proof was valid. */
  proved(login: Login, isRight: boolean): Promise<Principal | undefined>;
}

export type ScramMechanism = 'SCRAM-SHA-256' | 'SCRAM-SHA-512';

/** What a server stores in place of a password (RFC 5802). */
export interface ScramKeys {
  readonly salt: Uint8Array;
  readonly iterations: number;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

export type Operation =
  'connect' | 'read' | 'write' | 'create' | 'delete' | 'alter' | 'describe' | 'alter-configs' | 'describe-configs';

/** The operations that a rule can name. */
export type RuleOperation = Operation | 'all' | 'idempotent-write' | 'cluster-action';
export const RULE_OPERATIONS: readonly RuleOperation[] = [
  ...(['read', 'write', 'create', 'delete', 'alter', 'describe', 'alter-configs', 'describe-configs'] as const),
  ...(['connect', 'idempotent-write', 'cluster-action', 'all'] as const),
];
export const RULE_RESOURCES: readonly Resource['type'][] = [
  'topic',
  'mqtt-topic',
  'group',
  'transactional-id',
  'cluster',
];

/**
 * `affectsOthers` says whether `read` takes messages from other consumers or moves their position, which the role
 * `read` does not allow. It defaults to true for a group, and to false otherwise.
 */
export type Resource =
  | { readonly type: 'topic'; readonly name: string; readonly affectsOthers?: boolean }
  /**
   * A topic name or filter. `topics` returns the storage topics that it is written to or read from, since rules may
   * also name those.
   */
  | {
      readonly type: 'mqtt-topic';
      readonly name: string;
      readonly topics?: () => readonly string[];
      /** Whether it reaches only MQTT's own topics. If absent, a possible topic name is assumed not to. */
      readonly isMqttOnly?: () => boolean;
      readonly affectsOthers?: boolean;
    }
  | { readonly type: 'group'; readonly name: string; readonly affectsOthers?: boolean }
  | { readonly type: 'transactional-id'; readonly name: string }
  /** `about` describes the action for the audit log. */
  | { readonly type: 'cluster'; readonly about?: string };

/** An ACL entry: allows or denies a user one operation on a resource. */
export interface AccessRule {
  readonly effect: 'allow' | 'deny';
  /** `*` matches every user. */
  readonly user: string;
  /** Address of the client; `*` for any. */
  readonly host: string;
  readonly operation: RuleOperation;
  readonly resource: Resource['type'];
  /**
   * A name, a prefix (`orders-*`), or `*` for all. For an `mqtt-topic` it is a filter, in which `%u` stands for the
   * user and `%c` for the client id. Empty for the cluster. A prefix that allows topics can exclude some of them:
   * `*!test-*`.
   */
  readonly name: string;
  /**
   * Limits an allow rule for an `mqtt-topic` to MQTT's own topics: the catch-all topic and the targets of mappings.
   * A rule with a wildcard or a placeholder always has this limit. Another also allows the topic that has its name.
   */
  readonly mqttOnly?: boolean;
}

/** What clients may use, per second on each node. */
export interface QuotaUse {
  readonly bytesIn?: number;
  readonly bytesOut?: number;
  /** For Kafka, this counts records. */
  readonly messagesIn?: number;
  readonly messagesOut?: number;
}

/**
 * A quota applies to a client that matches all of `user`, `clientId` and `protocol` that are set. `*` matches each user
 * or client that has no quota of its own.
 */
export interface Quota extends QuotaUse {
  readonly user?: string;
  readonly clientId?: string;
  readonly protocol?: string;
}

/** Counts what one connection uses. */
export interface QuotaMeter {
  /** @returns how long to throttle the client, in ms */
  take(use: QuotaUse): number;
}

/** Manages users and rules at run time, for protocols that have admin requests for them. */
export interface AccessControl {
  /** Rules from the configuration come first, and cannot be deleted. */
  rules(): Iterable<AccessRule>;
  /** @throws RULE_INVALID */
  addRule(rule: AccessRule): Promise<void>;
  /** @returns whether the rule existed; false for a rule from the configuration */
  deleteRule(rule: AccessRule): Promise<boolean>;
  users(): Iterable<{ readonly name: string; readonly scram: Readonly<Partial<Record<ScramMechanism, ScramKeys>>> }>;
  quotas(): Iterable<Quota>;
  /**
   * Replaces the quota with the same `user`, `clientId` and `protocol`. A quota without any limit is deleted.
   * @throws QUOTA_INVALID
   */
  setQuota(quota: Quota): Promise<void>;
  /** `undefined` removes the keys. A new user gets the role `none`. @throws USER_INVALID */
  setScramKeys(user: string, mechanism: ScramMechanism, keys: ScramKeys | undefined): Promise<void>;
}

/** Called by every handler before it acts. Synchronous, because policies are cached in memory and updated from Meta. */
export interface Authorizer {
  authorize(principal: Principal, operation: Operation, resource: Resource): boolean;
  /**
   * Like `authorize`, for checks that are not followed by an action, such as filtering a listing or answering a
   * client's query about its permissions. It writes no audit line.
   */
  wouldAllow(principal: Principal, operation: Operation, resource: Resource): boolean;
  /**
   * Writes an audit line for a change that has been made; `about` says what changed. See
   * `BrokerDefinition.reportsChanges`.
   */
  changed(principal: Principal, operation: Operation, resource: Resource, about: string): void;
  /** Await this before confirming a change, so that a crash cannot lose its audit line. Never rejects. */
  auditSynced(): Promise<void> | undefined;
}

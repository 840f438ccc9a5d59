/** Who clients are and what they may do: the node answers, brokers ask. */
/** Who asks. */
export interface Principal {
  readonly name: string;
  /** Every name a client uses resolves inside this tenant; `default` for all at first. */
  readonly tenant: string;
  /** Of somebody who is no user of the cluster, such as whom a certificate or a token names. */
  readonly role?: Role;
  /** What the client calls itself: rules may name it. */
  readonly clientId?: string;
  /** The address it connects from. */
  readonly host?: string;
  /** Wall time from which it may do nothing any more: when its token ends. */
  readonly until?: number;
}

/**
 * What somebody may do where no rule says otherwise: `read` reads and lists, `write` writes and creates topics, too, `admin` does everything, whatever
 * rules say; `none` only what rules allow.
 */
export type Role = 'none' | 'read' | 'write' | 'admin';

export const ROLES: readonly Role[] = ['none', 'read', 'write', 'admin'];

/** What a client says of itself, however its protocol carries it. */
export interface Login {
  readonly protocol: string;
  /** The address it connects from. */
  readonly host: string;
  readonly clientId?: string;
  readonly user?: string;
  readonly password?: Uint8Array | string;
  /** A token that vouches for itself, such as a JWT. */
  readonly token?: string;
  /** The subject of a certificate that the listener has checked. */
  readonly certificate?: string;
}

/** Who clients are: one answer for all protocols. */
export interface Authenticator {
  /** Who a client is that says nothing more of itself than its connection does. Undefined: it has to. */
  unnamed(login: Login): Principal | undefined;
  /** Undefined: refused. Wrong logins take as long as right ones, and longer after many of them. */
  login(login: Login): Promise<Principal | undefined>;
  /** For a protocol whose clients prove that they know the password instead of sending it. For unknown users it gives keys that nothing fits. */
  scramKeys(user: string, mechanism: ScramMechanism): ScramKeys;
  /** For a client that has logged in. */
  meter?(principal: Principal, client: { readonly clientId: string; readonly protocol: string }): QuotaMeter;
  /** False once the user is deleted or may no longer connect, its password has changed, or its token has expired. Pass the object that the login returned. */
  isValid?(principal: Principal): boolean;
  /** Whether a user of this name was deleted, and not created again. */
  isDeleted?(user: string): boolean;
  /** Calls back after users or rules have changed: who is connected may no longer do what it does. */
  onChange(listener: () => void): void;
  /** The login of a user who has proved so, or has failed to. */
  proved(login: Login, isRight: boolean): Promise<Principal | undefined>;
}

export type ScramMechanism = 'SCRAM-SHA-256' | 'SCRAM-SHA-512';

/** What a server keeps of a password, by RFC 5802. */
export interface ScramKeys {
  readonly salt: Uint8Array;
  readonly iterations: number;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

export type Operation =
  | 'connect'
  | 'read'
  | 'write'
  | 'create'
  | 'delete'
  | 'alter'
  | 'describe'
  | 'alter-configs'
  | 'describe-configs';

/** What a rule may speak of. */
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

export type Resource =
  | { readonly type: 'topic'; readonly name: string }
  /** A name or a filter. `topics`: those that it is written to or read from, as rules may name them, too. */
  | { readonly type: 'mqtt-topic'; readonly name: string; readonly topics?: () => readonly string[] }
  | { readonly type: 'group'; readonly name: string }
  | { readonly type: 'transactional-id'; readonly name: string }
  /** `about`: what is done to it, in words for the audit log. */
  | { readonly type: 'cluster'; readonly about?: string };

/** One sentence of who may do what, or may not. */
export interface AccessRule {
  readonly effect: 'allow' | 'deny';
  /** `*` for everybody. */
  readonly user: string;
  /** Address of the client; `*` for any. */
  readonly host: string;
  readonly operation: RuleOperation;
  readonly resource: Resource['type'];
  /**
   * A name, the beginning of names (`orders-*`), or `*` for all. Of an `mqtt-topic` a filter, in which `%u` stands for the user and `%c` for the client
   * id. Empty for the cluster.
   */
  readonly name: string;
}

/** What clients may use, a second and node. */
export interface QuotaUse {
  readonly bytesIn?: number;
  readonly bytesOut?: number;
  /** Records, of Kafka. */
  readonly messagesIn?: number;
  readonly messagesOut?: number;
}

/** Of the names that are there all have to fit; `*` stands for each user or client without a quota of its own. */
export interface Quota extends QuotaUse {
  readonly user?: string;
  readonly clientId?: string;
  readonly protocol?: string;
}

/** Counts what one connection uses. */
export interface QuotaMeter {
  /** @returns ms that the client has to wait before it goes on */
  take(use: QuotaUse): number;
}

/** Users and rules at run time, for protocols that have words for them. */
export interface AccessControl {
  /** Those of the settings first, which stay. */
  rules(): Iterable<AccessRule>;
  /** @throws RULE_INVALID */
  addRule(rule: AccessRule): Promise<void>;
  /** @returns whether it was there; one of the settings is not */
  deleteRule(rule: AccessRule): Promise<boolean>;
  users(): Iterable<{ readonly name: string; readonly scram: Readonly<Partial<Record<ScramMechanism, ScramKeys>>> }>;
  /** `undefined` takes the keys away. A user that was not there has the role `none`. @throws USER_INVALID */
  quotas(): Iterable<Quota>;
  /** In place of the one for the same names; without a limit it is gone. @throws QUOTA_INVALID */
  setQuota(quota: Quota): Promise<void>;
  setScramKeys(user: string, mechanism: ScramMechanism, keys: ScramKeys | undefined): Promise<void>;
}

/** Asked by every handler before it acts. Synchronous: policies are kept in memory, fed by Meta. */
export interface Authorizer {
  authorize(principal: Principal, operation: Operation, resource: Resource): boolean;
  /** The same where nothing will be done: for listings, and for who asks what it may do. Without it `authorize` is as good. */
  wouldAllow?(principal: Principal, operation: Operation, resource: Resource): boolean;
  /** Writes an audit line for a change that has been made; `about` says what changed. See `BrokerDefinition.reportsChanges`. */
  changed?(principal: Principal, operation: Operation, resource: Resource, about: string): void;
}

import type { Clock, Logger, Login, Principal, Random, Role } from '@robustmq/core';
import type { AuditEvent } from './audit-event.ts';
import type { Rule } from './rules.ts';

/** The `access` section of the configuration. */
export interface AccessSettings {
  /** Role of clients that do not log in. If unset, they are admins until a user or a rule is stored. */
  readonly anonymous?: Role | 'refused' | undefined;
  /** Role of clients that are identified by a certificate or token but are not users of this cluster. */
  readonly external: Role;
  readonly rules: readonly Rule[];
  /** Replaces a revoked password of the user admin. */
  readonly adminPassword?: string;
}

export interface AccessOptions {
  readonly settings: AccessSettings;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Receives logins, changes and denied requests. */
  readonly audit?: (event: AuditEvent) => void;
  /** Resolves when the changes that `audit` has received are durable. */
  readonly auditSynced?: () => Promise<void> | undefined;
}

/** Authentication outside this cluster: tokens or a hook. */
export interface ExternalAuthenticator {
  /** Resolves to `undefined` if this authenticator does not handle the login. */
  authenticate(login: Login): Promise<Pick<Principal, 'name' | 'role' | 'until'> | 'refused' | undefined>;
  /** If set, the logins of open connections are repeated this often, to learn of a changed role. */
  readonly recheckMs?: number | undefined;
}

import type { Access } from '@robustmq/broker-common/internal/access';
import { DEFAULT_TENANT } from '@robustmq/broker-common/internal/topics';
import type { Clock, Logger, Login } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

const ATTRIBUTE = 'access.hook';
const MAX_DENIED_HOSTS = 100;
const STORE_TIMEOUT_MS = 1000;
/** In the list of denied hosts while the hook's latest answer for the user is a denial. */
const EVERY_HOST = '*';

/** Which admins may log in while the hook fails. Its denials are stored with the user, so all nodes remember them. */
export class AdminBypass {
  readonly #access: Access;
  readonly #world: { readonly clock: Clock; readonly logger: Logger };

  constructor(access: Access, world: { readonly clock: Clock; readonly logger: Logger }) {
    this.#access = access;
    this.#world = world;
  }

  allows({ user = '', host }: Login): boolean {
    return this.#isAdmin(user) && !this.#deniedHosts(user).some((each) => each === host || each === EVERY_HOST);
  }

  async noteAnswer({ user = '', host, password }: Login, isDenied: boolean): Promise<void> {
    if (!this.#isAdmin(user)) return;
    const before = this.#deniedHosts(user);
    const others = before.filter((each) => each !== host && each !== EVERY_HOST);
    const hosts = isDenied ? [...others, host, EVERY_HOST] : others;
    if (hosts.length === before.length) return;
    // a guessed password must neither lock the admin out nor lift a denial
    if (!(await this.#access.passwords.verify(user, password))) return;
    const { clock, logger } = this.#world;
    const stored = this.#access
      .setUser(user, { exists: true, attributes: (all) => ({ ...all, [ATTRIBUTE]: hosts.slice(-MAX_DENIED_HOSTS) }) })
      .catch((err: unknown) => logger.warn({ user, err }, "the hook's answer for an admin could not be stored"));
    await settlesWithin(clock, STORE_TIMEOUT_MS, stored);
  }

  #isAdmin(name: string): boolean {
    return this.#access.hasUser(name) && this.#access.roleOf({ name, tenant: DEFAULT_TENANT }) === 'admin';
  }

  #deniedHosts(user: string): readonly string[] {
    const hosts = this.#access.attributesOf(user)?.[ATTRIBUTE];
    return Array.isArray(hosts) ? hosts : [];
  }
}

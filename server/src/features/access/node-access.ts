import { isDeepStrictEqual } from 'node:util';
import { Access, type ExternalAuthenticator, rulesOf } from '@robustmq/broker-common/internal/access';
import type { Clock, Logger, Random } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import type { Problem } from '@robustmq/core/internal/runtime';
import { type AccessValues, anonymousOf } from '@robustmq/core/internal/settings';
import { AdminBypass } from './admin-bypass.ts';
import { AuditLog } from './audit-log.ts';
import type { HttpHook } from './http-hook.ts';
import { monitorRules } from './monitor-user.ts';
import type { Tokens } from './tokens.ts';

interface World {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Keeps access control in step with the `access` section. The cluster's users and rules are loaded separately. */
export class NodeAccess {
  readonly access: Access;
  readonly #world: World;
  #values: AccessValues = { anonymous: 'refused', external: 'none', rules: [] };
  #tokens: Tokens | undefined;
  #hook: HttpHook | undefined;
  #audit: AuditLog | undefined;

  /** Nobody gets in until a configuration is applied. */
  constructor(world: World) {
    this.#world = world;
    this.access = new Access({
      ...world,
      settings: { anonymous: 'refused', external: 'none', rules: [] },
      audit: (event) => this.#audit?.record(event),
      auditSynced: () => this.#audit?.synced(),
    });
  }

  /** The settings in force. */
  get values(): AccessValues {
    return this.#values;
  }

  /** The keys in force: a URL, or the text of their file. */
  get tokenKeys(): string | undefined {
    return this.#tokens?.keys;
  }

  /**
   * Does everything that can fail. What is unchanged is kept, so that its clients stay connected.
   * @returns a function that puts the settings in force
   * @throws TOKEN_KEYS_INVALID
   */
  async prepare(config: Config): Promise<() => void> {
    const values = config.access;
    const tokens = await this.#tokensOf(values);
    const hook = await this.#hookOf(values);
    const { adminPassword } = values;
    const externals: ExternalAuthenticator[] = [tokens, hook].filter((external) => external !== undefined);
    const settings = {
      anonymous: anonymousOf(values),
      external: values.external,
      rules: [...values.rules.flatMap(rulesOf), ...monitorRules(values)],
      ...(adminPassword && { adminPassword }),
    };
    return () => {
      if (values.auditFile !== this.#values.auditFile) {
        void this.#audit?.close();
        this.#audit = values.auditFile === undefined ? undefined : new AuditLog(values.auditFile, this.#world);
      }
      [this.#values, this.#tokens, this.#hook] = [values, tokens, hook];
      this.access.reconfigure(settings, externals);
    };
  }

  warnings(): Problem[] {
    return [...(this.#hook?.warnings() ?? []), ...(this.#audit?.warnings() ?? [])];
  }

  async close(): Promise<void> {
    await this.#audit?.close();
  }

  // both modules are imported lazily, since few nodes need them

  async #tokensOf({ tokens }: AccessValues): Promise<Tokens | undefined> {
    if (tokens === undefined) return undefined;
    const opened = await (await import('./tokens.ts')).openTokens(tokens, this.#world.logger, this.#world.clock);
    return opened.keys === this.tokenKeys && isDeepStrictEqual(tokens, this.#values.tokens) ? this.#tokens : opened;
  }

  async #hookOf({ hook }: AccessValues): Promise<HttpHook | undefined> {
    if (hook === undefined) return undefined;
    if (isDeepStrictEqual(hook, this.#values.hook)) return this.#hook;
    const bypass = new AdminBypass(this.access, this.#world);
    return new (await import('./http-hook.ts')).HttpHook(hook, { ...this.#world, bypass: () => bypass });
  }
}

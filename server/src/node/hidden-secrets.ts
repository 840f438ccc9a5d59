import type { Logger } from '@robustmq/core';
import { type Config, pluginSecrets, withoutSecrets } from '@robustmq/core/internal/config';
import { isNodeLogger } from './logger.ts';

/** Removes the secrets of engines and brokers from texts, because a plug-in or its driver may quote its settings. */
export class HiddenSecrets {
  readonly #secrets = new Set<string>();

  constructor(config: Config, logger: Logger) {
    this.add(config);
    if (isNodeLogger(logger)) logger.redactWith((text) => this.redact(text));
  }

  /** Earlier secrets stay hidden, since a reload may be refused or need a restart. */
  add({ draft }: Config): void {
    for (const secret of pluginSecrets(draft)) this.#secrets.add(secret);
  }

  redact(text: string): string {
    return this.#secrets.size === 0 ? text : withoutSecrets(text, this.#secrets);
  }

  /** Changes the error and its causes in place, so that they keep their classes and codes. */
  redactError(error: unknown): void {
    const seen = new Set<Error>();
    for (let at = error; at instanceof Error && !seen.has(at); at = at.cause) {
      seen.add(at);
      for (const key of ['message', 'stack', 'hint', 'where']) {
        const text: unknown = Reflect.get(at, key);
        if (typeof text === 'string') Reflect.set(at, key, this.redact(text));
      }
    }
  }
}

import { type MirrorControl, type MirrorStatus, openMirror } from '@robustmq/broker-kafka/internal/mirror';
import { RobustError } from '@robustmq/core';
import type { MirrorJson, PromotedJson } from './mirror-json.ts';
import type { SchemaMirrors } from './schema-mirrors.ts';

type Options = Parameters<typeof openMirror>[0];

/** A node's mirrors of topics and of schemas. */
export class NodeMirror {
  readonly topics: MirrorControl;
  readonly #options: Options;
  readonly #schemas: SchemaMirrors;

  constructor(options: Options, schemas: SchemaMirrors) {
    this.#options = options;
    this.#schemas = schemas;
    this.topics = openMirror({ ...options, beforeCreate: (source) => schemas.get(source)?.checkFirstMirror() });
  }

  /** Waits for Meta, but not for a source. */
  async followSchemas(): Promise<void> {
    for (const mirror of this.#schemas.values()) await mirror.start();
  }

  async status(): Promise<MirrorJson> {
    return this.#withSchemas(await this.topics.status());
  }

  localStatus(): MirrorJson {
    return this.#withSchemas(this.topics.localStatus());
  }

  /**
   * Copies the schemas a last time, since the source may be shut down next.
   * @param signal stops a promotion that has not begun
   * @throws as `MirrorControl.promote`
   */
  async promote(names: readonly string[], force: boolean, signal: AbortSignal): Promise<PromotedJson> {
    const sources = new Set(names.map((name) => this.#options.storage.topic(name)?.mirror?.source));
    for (const [source, schemas] of this.#schemas) {
      if (force || !sources.has(source)) continue;
      const findings = await schemas.compareFor(names, { isWholeSource: false, signal });
      const reason = findings.find(({ kind }) => kind !== 'note')?.message;
      if (reason !== undefined)
        throw new RobustError('MIRROR_NOT_READY', reason, {
          hint: 'See robust-server mirror status. With --force, records may lack their schemas',
        });
    }
    signal.throwIfAborted();
    const topics = await this.topics.promote(names, { force });
    return { topics, isImportingSchemas: [...this.#schemas.values()].some((one) => one.status().state !== 'off') };
  }

  async close(): Promise<void> {
    await Promise.all([this.topics, ...this.#schemas.values()].map((one) => one.close()));
  }

  #withSchemas({ sources, topics }: MirrorStatus): MirrorJson {
    return { sources: sources.map((one) => ({ ...one, schemas: this.#schemas.get(one.name)?.status() })), topics };
  }
}

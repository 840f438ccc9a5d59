import {
  type MirrorControl,
  type MirrorStatus,
  openMirror,
  type PromoteOptions,
} from '@robustmq/broker-kafka/internal/mirror';
import type { MirrorJson, PromotedJson } from './mirror-json.ts';
import type { SchemaMirrors } from './schema-mirrors.ts';

type Options = Parameters<typeof openMirror>[0];

/** A node's mirrors of topics and of schemas. */
export class NodeMirror {
  readonly topics: MirrorControl;
  readonly #schemas: SchemaMirrors;
  readonly #storage: Options['storage'];

  constructor(options: Options, schemas: SchemaMirrors) {
    this.#schemas = schemas;
    this.#storage = options.storage;
    this.topics = openMirror({
      ...options,
      beforeCreate: (source) => schemas.get(source)?.checkFirstMirror(),
      beforePromotion: (source) => schemas.get(source)?.skipIds(),
      compareSchemas: (source, topics, how) => schemas.get(source)?.compareFor(topics, how),
    });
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

  /** @throws as `MirrorControl.promote` */
  async promote(options: PromoteOptions): Promise<PromotedJson> {
    const promoted = await this.topics.promote(options);
    const isImportingSchemas = [...this.#schemas.values()].some((one) => one.status().state !== 'off');
    const names = new Set(promoted.topics.map(({ topic }) => this.#storage.topic(topic)?.promoted?.source));
    const kinds = this.topics
      .localStatus()
      .sources.flatMap(({ name, notCopied }) => (names.has(name) ? notCopied : []));
    const mayHaveLeftState = options.force === true || promoted.unchecked.some(({ check }) => check === 'state');
    return { ...promoted, isImportingSchemas, ...(mayHaveLeftState && { notCopied: [...new Set(kinds)] }) };
  }

  async close(): Promise<void> {
    await Promise.all([this.topics, ...this.#schemas.values()].map((one) => one.close()));
  }

  #withSchemas({ sources, topics }: MirrorStatus): MirrorJson {
    return { sources: sources.map((one) => ({ ...one, schemas: this.#schemas.get(one.name)?.status() })), topics };
  }
}

import { ALL_UNCOPIED_STATE } from '@robustmq/core/internal/mirror';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { RESOURCE_TYPES } from '../admin/config-resource.ts';
import { STATE_PREFIX, UNCOPIED_STATE } from '../admin/standby-configs.ts';
import { ERRORS } from '../error-codes.ts';
import type { SourceClient } from './client/source-client.ts';
import type { TopicState } from './compare/topic-state.ts';
import type { MirrorContext } from './context.ts';
import type { Finding } from './findings.ts';
import type { SourceView } from './source-view.ts';

const OF_KAFKA = ['users', 'ACLs', 'quotas', 'schemas', 'transactional ids', 'share groups'];

/** The state of a source that this cluster lacks. Only a source of ours tells which kinds it uses. */
export class NotCopied {
  readonly #context: MirrorContext;
  readonly #config: SourceConfig;
  readonly #client: SourceClient;
  #told: readonly string[] | undefined;

  constructor(context: MirrorContext, config: SourceConfig, client: SourceClient) {
    this.#context = context;
    this.#config = config;
    this.#client = client;
  }

  list(): string[] {
    const lacking = (all: readonly string[]): string[] =>
      all.filter((what) => what !== 'schemas' || this.#config.schemaRegistry === undefined);
    if (this.#told !== undefined) return lacking(this.#told);
    const kind = this.#kind();
    if (kind === undefined) return [];
    return lacking(kind === 'kafka' ? OF_KAFKA : ALL_UNCOPIED_STATE).map((what) => `any ${what}`);
  }

  async compare(view: SourceView): Promise<Finding[]> {
    // an earlier answer may lack state that was added since
    this.#told = await this.#ask(view);
    const all = this.list();
    return all.length > 0 ? [{ check: 'state', kind: 'note', message: `not copied: ${all.join('; ')}` }] : [];
  }

  /** Keeps the last answer while the source gives none. */
  async round(view: SourceView): Promise<void> {
    this.#told = (await this.#ask(view)) ?? this.#told;
  }

  /** See admin/topic-state-configs.ts. Undefined if the source does not tell. */
  async stateIn({ brokers }: SourceView, place: string, configurationKeys: string[]): Promise<TopicState | undefined> {
    const resources = [{ resourceType: RESOURCE_TYPES.broker, resourceName: STATE_PREFIX + place, configurationKeys }];
    const [told] = (await this.#client.request(brokers[0] ?? -1, 'DescribeConfigs', { resources })).results;
    if (told?.errorCode === ERRORS.REQUEST_TIMED_OUT) throw new Error(told.errorMessage ?? 'it cannot read its state');
    if (told?.errorCode !== ERRORS.NONE) return undefined;
    return new Map(told.configs.map(({ name, value }) => [name, JSON.parse(value ?? '[]')]));
  }

  async #ask({ brokers }: SourceView): Promise<readonly string[] | undefined> {
    if (this.#kind() !== 'robustmq') return undefined;
    const broker = brokers[Math.floor(this.#context.random.next() * brokers.length)] ?? -1;
    const resources = [{ resourceType: RESOURCE_TYPES.broker, resourceName: UNCOPIED_STATE, configurationKeys: null }];
    const answer = await this.#client.request(broker, 'DescribeConfigs', { resources }).catch(() => undefined);
    const [result] = answer?.results ?? [];
    return result?.errorCode === ERRORS.NONE ? result.configs.map(({ name }) => name) : undefined;
  }

  #kind(): 'kafka' | 'robustmq' | undefined {
    for (const { mirror, promoted } of this.#context.storage.topics()) {
      const kind = (mirror?.details ?? promoted)?.kind;
      if (kind !== undefined && (mirror ?? promoted)?.source === this.#config.name) return kind;
    }
    return undefined;
  }
}

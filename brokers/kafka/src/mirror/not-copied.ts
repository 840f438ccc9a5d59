import { ALL_UNCOPIED_STATE, type SourceConfig, UNCOPIED_DATA } from '@robustmq/core/internal';
import { RESOURCE_TYPES } from '../admin/config-resource.ts';
import { UNCOPIED_STATE } from '../admin/standby-configs.ts';
import { ERRORS } from '../error-codes.ts';
import type { SourceClient } from './client/source-client.ts';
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

  /** @param isLeftBehind the whole source is promoted, so it may be switched off next */
  async compare(view: SourceView, isLeftBehind: boolean): Promise<Finding[]> {
    await this.round(view);
    const all = this.list();
    const data = isLeftBehind ? all.filter((what) => UNCOPIED_DATA.includes(what.replace(/^any /, ''))) : [];
    const findings: Finding[] =
      all.length > 0 ? [{ check: 'state', kind: 'note', message: `not copied: ${all.join('; ')}` }] : [];
    const message = `the source ${this.#told ? 'has used' : 'does not tell whether it has'} ${data.join(', ')}, which are not copied. If you no longer need them, name the topics instead of the source`;
    return data.length > 0 ? [...findings, { check: 'state', kind: 'unknown', message }] : findings;
  }

  /** Keeps the last answer while the source gives none. */
  async round({ brokers }: SourceView): Promise<void> {
    if (this.#kind() !== 'robustmq') return;
    const broker = brokers[Math.floor(this.#context.random.next() * brokers.length)] ?? -1;
    const resources = [{ resourceType: RESOURCE_TYPES.broker, resourceName: UNCOPIED_STATE, configurationKeys: null }];
    const answer = await this.#client.request(broker, 'DescribeConfigs', { resources }).catch(() => undefined);
    const [result] = answer?.results ?? [];
    if (result?.errorCode === ERRORS.NONE) this.#told = result.configs.map(({ name }) => name);
  }

  #kind(): 'kafka' | 'robustmq' | undefined {
    for (const { mirror, promoted } of this.#context.storage.topics()) {
      const kind = (mirror?.details ?? promoted)?.kind;
      if (kind !== undefined && (mirror ?? promoted)?.source === this.#config.name) return kind;
    }
    return undefined;
  }
}

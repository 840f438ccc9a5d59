import { leavesMqttName } from '@robustmq/broker-common/internal/topics';
import { isStorageError } from '@robustmq/core';
import { NO_MQTT_NAME } from '@robustmq/core/internal/archive';
import { selects } from '@robustmq/core/internal/mirror';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { ERRORS } from '../error-codes.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { checkErrorCode } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';
import type { MirrorContext } from './context.ts';
import { reasonOf } from './errors.ts';
import { detailsOf, type TopicConfigs } from './source-details.ts';
import type { ListedTopic, SourceView } from './source-view.ts';
import { relevantConfigs, settingsOf } from './topic-settings.ts';

const TOPIC_RESOURCE = 2;
/** Also the number of known topics whose settings one round checks. They take turns. */
const TOPICS_PER_REQUEST = 100;

interface Discovered {
  readonly configs: TopicConfigs;
  /** Why the topic could not be created or updated. */
  readonly error?: string;
}

/** Creates the topics of a source here, and follows their partitions and settings. Every node does this. */
export class Discovery {
  /** By name, the least recently checked first. */
  readonly topics: Map<string, Discovered> = new Map();
  unmatchedPatterns: readonly string[] = [];
  /** The source is known not to be RobustMQ. */
  isOtherProduct = false;
  readonly #context: MirrorContext;
  readonly #config: SourceConfig;
  readonly #client: SourceClient;

  constructor(context: MirrorContext, config: SourceConfig, client: SourceClient) {
    this.#context = context;
    this.#config = config;
    this.#client = client;
  }

  async round(view: SourceView): Promise<void> {
    const names = [...view.topics.keys()];
    this.unmatchedPatterns = this.#config.topics.filter(
      (one) => !one.startsWith('!') && !names.some((name) => selects([one], name)),
    );
    const wanted = new Map([...view.topics].filter(([name, listed]) => this.#isWanted(name, listed)));
    for (const name of this.topics.keys()) if (!wanted.has(name)) this.topics.delete(name);
    const changed = [...wanted].flatMap(([name, { partitions }]) => {
      const known = this.topics.get(name);
      const hasGrown = partitions.length > (this.#context.storage.topic(name)?.shards ?? 0);
      return known === undefined || (hasGrown && known.error === undefined) ? name : [];
    });
    await this.check(view, [...new Set([...changed, ...[...this.topics.keys()].slice(0, TOPICS_PER_REQUEST)])]);
  }

  /** Brings these topics up to date, and records each one's outcome in {@link topics}. */
  async check(view: SourceView, names: readonly string[]): Promise<void> {
    const { random, signal } = this.#context;
    for (let at = 0; at < names.length; at += TOPICS_PER_REQUEST) {
      const some = names.slice(at, at + TOPICS_PER_REQUEST);
      const resources = some.map((resourceName) => ({
        resourceType: TOPIC_RESOURCE,
        resourceName,
        configurationKeys: null,
      }));
      const broker = view.brokers[Math.floor(random.next() * view.brokers.length)] ?? -1;
      const described = this.#client.request(broker, 'DescribeConfigs', { resources });
      for (const name of some) {
        let outcome: Discovered = { configs: this.topics.get(name)?.configs ?? [] };
        try {
          const result = (await described).results.find(({ resourceName }) => resourceName === name);
          if (signal.aborted) return;
          if (result?.errorCode === ERRORS.NONE)
            this.isOtherProduct = !result.configs.some((config) => config.name === 'robustmq.engine');
          const configs = result?.errorCode === ERRORS.NONE ? relevantConfigs(result) : undefined;
          if (configs !== undefined) outcome = { configs };
          await this.#apply(view, name, configs);
          checkErrorCode(result?.errorCode ?? ERRORS.UNKNOWN_SERVER_ERROR, `describe the settings of ${name}`);
        } catch (error) {
          if (!isStorageError(error, 'TOPIC_EXISTS')) outcome = { ...outcome, error: reasonOf(error) };
        }
        this.topics.delete(name);
        this.topics.set(name, outcome);
      }
    }
  }

  #isWanted(name: string, { isInternal }: ListedTopic): boolean {
    const { mirror, promoted } = this.#context.storage.topic(name) ?? {};
    if (isInternal || promoted?.source === this.#config.name) return false;
    return mirror?.source === this.#config.name || selects(this.#config.topics, name);
  }

  async #apply(view: SourceView, name: string, configs: TopicConfigs | undefined): Promise<void> {
    const { storage, mirrors } = this.#context;
    const source = this.#config.name;
    const topic = storage.topic(name);
    if (topic !== undefined) {
      const known = topic.mirror ?? topic.promoted;
      if (known?.clusterId === view.clusterId && known.source !== source)
        throw new Error(`it belongs to the source ${known.source} until no node has that name in its configuration`);
      if (known?.source !== source)
        throw new Error(
          "another topic has this name here. Leave it out of the source's topics, or delete it with its records to start the mirror",
        );
      if (topic.mirror === undefined || topic.mirror.stop !== undefined) return;
      const shards = view.originOf(topic).partitions.length;
      await mirrors.update(topic, {
        shards,
        ...(configs && { settings: settingsOf(configs), details: detailsOf(configs) }),
      });
      return;
    }
    const listed = view.topics.get(name);
    // without its settings, a compacted topic would lose records to retention after its promotion
    if (listed === undefined || configs === undefined) return;
    checkErrorCode(listed.errorCode, `describe ${name}`);
    this.#context.beforeCreate?.(source);
    const origin = { source, clusterId: view.clusterId, topicId: listed.topicId === ZERO_UUID ? '' : listed.topicId };
    const shards = listed.partitions.length;
    const details = detailsOf(configs);
    // a RobustMQ source tells whether its topic has an MQTT name
    const annotations = details.kind === 'kafka' || leavesMqttName(details.settings ?? {}) ? NO_MQTT_NAME : undefined;
    await mirrors.create(name, origin, { shards, settings: settingsOf(configs), details }, annotations);
  }
}

/** Creating, changing, describing and deleting topics. Each change returns once it has taken effect on every node. */
import { eventually } from '../../../support/wait.ts';
import {
  CreatePartitions,
  CreateTopics,
  DeleteTopics,
  DescribeConfigs,
  IncrementalAlterConfigs,
  Metadata,
} from './apis.ts';
import { type Client, errorIn, metadataOf, TIMEOUT_MS } from './client.ts';
import { CONFIGS, type StepOf } from './generator.ts';

const RESOURCE = { topic: 2, group: 32 };
const OPERATION = { set: 0, delete: 1 };
const SET_ON_TOPIC = 1;
/** Delays compaction, which would remove aborted records at an unpredictable time. */
const NO_COMPACTION_YET = { name: 'min.compaction.lag.ms', value: '86400000' };

export class Topics {
  readonly #client: Client;
  #barriers = 0;

  constructor(client: Client) {
    this.#client = client;
  }

  async create({ topic, partitions, configs }: StepOf<'createTopic'>): Promise<string> {
    const name = this.#client.fullName(topic);
    const topics = [
      {
        name,
        numPartitions: partitions,
        replicationFactor: 1,
        assignments: [],
        configs: [...configs, NO_COMPACTION_YET],
      },
    ];
    return await this.#settle(topic, await this.#client.call('any', CreateTopics, { topics }));
  }

  async delete(topic: string): Promise<string> {
    return await this.#settle(topic, await this.discard([topic]));
  }

  /** Deletes without waiting for the effect. */
  discard(topics: readonly string[]): Promise<unknown> {
    const topicNames = topics.map((topic) => this.#client.fullName(topic));
    return this.#client.call('any', DeleteTopics, { topics: [], topicNames, timeoutMs: TIMEOUT_MS });
  }

  async addPartitions({ topic, count }: StepOf<'addPartitions'>): Promise<string> {
    const topics = [{ name: this.#client.fullName(topic), count, assignments: null }];
    const request = { topics, timeoutMs: TIMEOUT_MS, validateOnly: false };
    return await this.#settle(topic, await this.#client.call('any', CreatePartitions, request));
  }

  async alterConfig({ topic, name, value, isReset }: StepOf<'alterConfig'>): Promise<string> {
    return await this.#settle(topic, await this.#alter(RESOURCE.topic, topic, name, isReset ? null : value));
  }

  async describe(topic: string): Promise<string> {
    const response = await this.#client.call(
      'any',
      DescribeConfigs,
      this.#configsOf(RESOURCE.topic, topic, Object.keys(CONFIGS)),
    );
    const own = response.results[0].configs.filter(({ configSource }) => configSource === SET_ON_TOPIC);
    const configs = own.map(({ name, value }) => `${name}=${value}`).toSorted();
    return `${errorIn(response)}, ${await this.#client.partitionCount(topic)} partitions, ${configs}`;
  }

  async #settle(topic: string, response: unknown): Promise<string> {
    const error = errorIn(response);
    if (error !== 'NONE') return error;
    if (this.#client.broker.isOriginal) {
      // Kafka reports a batch of metadata changes before applying it, but applies it before reporting the next batch,
      // hence two barriers
      await this.#barrier();
      await this.#barrier();
    } else {
      const views = () => this.#client.callEachNode((port) => this.#viewOf(port, topic));
      await eventually(views, (all) => new Set(all).size === 1, TIMEOUT_MS, 'the nodes to agree');
    }
    return error;
  }

  /** Changes an unrelated setting, and waits until the broker shows it. */
  async #barrier(): Promise<void> {
    const [name, value] = ['consumer.heartbeat.interval.ms', String(5001 + this.#barriers++)];
    await this.#alter(RESOURCE.group, 'barrier', name, value);
    const describe = () =>
      this.#client.call('any', DescribeConfigs, this.#configsOf(RESOURCE.group, 'barrier', [name]));
    await eventually(describe, ({ results }) => results[0].configs[0]?.value === value, TIMEOUT_MS, 'a barrier');
  }

  async #viewOf(port: number, topic: string): Promise<string> {
    const { topics } = await this.#client.send(port, Metadata, metadataOf([this.#client.fullName(topic)]));
    const { results } = await this.#client.send(
      port,
      DescribeConfigs,
      this.#configsOf(RESOURCE.topic, topic, Object.keys(CONFIGS)),
    );
    return JSON.stringify([topics[0].topicId, topics[0].partitions.length, results[0].configs]);
  }

  #alter(resourceType: number, resource: string, name: string, value: string | null): Promise<unknown> {
    const configs = [{ name, value, configOperation: value === null ? OPERATION.delete : OPERATION.set }];
    const resources = [{ resourceType, resourceName: this.#client.fullName(resource), configs }];
    return this.#client.call('any', IncrementalAlterConfigs, { resources, validateOnly: false });
  }

  #configsOf(resourceType: number, resource: string, configurationKeys: string[]) {
    return { resources: [{ resourceType, resourceName: this.#client.fullName(resource), configurationKeys }] };
  }
}

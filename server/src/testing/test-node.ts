import { type Meta, RobustError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { topicOverrides } from '@robustmq/core/internal/settings';
import { skipProducerIds } from '@robustmq/core/internal/topics';
import { checkBody } from '../admin/bodies.ts';
import { startNode } from '../node/node.ts';
import type { RunningNode } from '../node/running-node.ts';
import type { Request, Results, Topics } from './messages.ts';
import { readRecords } from './read-records.ts';
import { removeDirectory } from './remove-directory.ts';
import { addressesOf, testConfig } from './test-config.ts';

const PRODUCER_IDS_PER_RESET = 2 ** 24;

/** The node inside a test broker's process. */
export class TestNode {
  readonly #config: Config;
  readonly #topics: Topics;
  #node: RunningNode | undefined;
  #resets = 0;

  static async create(data: string, { topics, settings }: Extract<Request, { type: 'start' }>): Promise<TestNode> {
    const topic = { type: 'object', additionalProperties: false, properties: topicOverrides({ nullable: true }) };
    checkBody({ topics }, { properties: { topics: { type: 'object', additionalProperties: topic } } });
    return new TestNode(await testConfig(data, settings), topics);
  }

  private constructor(config: Config, topics: Topics) {
    this.#config = config;
    this.#topics = topics;
  }

  async handle(request: Request): Promise<Results[Request['type']]> {
    const { type } = request;
    if (type === 'start') {
      const node = await this.#up();
      await this.#createTopics(node);
      const listeners = node.listeners().map(({ protocol, host, port }) => ({ protocol, host, port }));
      return { ...addressesOf(this.#config), listeners };
    }
    if (type === 'records') {
      if (this.#node === undefined) throw new RobustError('USAGE', 'the broker is down', { hint: 'Call up() first' });
      return readRecords(this.#node.storage, request.name, request.vhost);
    }
    if (type !== 'up') await this.#down();
    if (type === 'reset') await this.#replaceData();
    if (type !== 'down') await this.#up();
    return undefined;
  }

  async #up(): Promise<RunningNode> {
    this.#node ??= await startNode(this.#config);
    return this.#node;
  }

  async #down(): Promise<void> {
    const node = this.#node;
    this.#node = undefined;
    await node?.stop();
  }

  /** Prepares the data without brokers, or a client that reconnects could create a topic with the wrong settings. */
  async #replaceData(): Promise<void> {
    const { data, admin } = this.#config;
    removeDirectory(data);
    let meta: Meta | undefined;
    const wrapMeta = (opened: Meta): Meta => {
      meta = opened;
      return opened;
    };
    const config = { ...withTakeover(this.#config), brokers: [], admin: { ...admin, port: 0 } };
    const node = await startNode(config, { wrapMeta, logger: silentLogger });
    try {
      // if a new producer got the id of one from before the reset, records would be dropped as duplicates
      if (meta !== undefined) await skipProducerIds(meta, systemRandom, ++this.#resets * PRODUCER_IDS_PER_RESET);
      await this.#createTopics(node);
    } finally {
      await node.stop();
    }
  }

  async #createTopics({ storage }: RunningNode): Promise<void> {
    for (const [name, overrides] of Object.entries(this.#topics)) await storage.createTopic(name, { overrides });
  }
}

/** A shared key-value store still belongs to the deleted Meta. An object store gives each Meta its own folder. */
function withTakeover(config: Config): Config {
  const isNeeded = config.engines.some(
    ({ definition }) =>
      Reflect.get(definition, 'store')?.kind === 'key-value' && definition.capabilities.placement === 'cluster',
  );
  const takeOverStoresBefore = new Date(systemClock.wall() + 1).toISOString();
  return isNeeded ? { ...config, node: { ...config.node, takeOverStoresBefore } } : config;
}

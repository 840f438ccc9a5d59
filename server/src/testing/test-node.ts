import type { TopicOverrides } from '@robustmq/core';
import { type Config, topicOverrides } from '@robustmq/core/config';
import { checkBody } from '../admin/bodies.ts';
import { startNode } from '../node/node.ts';
import { nodeConfig } from '../node/node-config.ts';
import type { RunningNode } from '../node/running-node.ts';
import type { Ports, Request, Results } from './messages.ts';
import { readRecords } from './read-records.ts';
import { reservePort } from './reserve-port.ts';

/** Besides the ports, these are all the differences from a node's defaults. */
const SETTINGS = ['log.level=warn', 'brokers.kafka.groupInitialRebalanceDelayMs=0', 'storage.internalShards=1'];

/** The node inside a test broker's process. */
export class TestNode {
  readonly #ports: Ports;
  readonly #config: Config;
  #node: RunningNode;

  static async create(data: string): Promise<TestNode> {
    const [kafka, mqtt, amqp, admin] = await Promise.all([reservePort(), reservePort(), reservePort(), reservePort()]);
    const brokers = Object.entries({ mqtt, kafka, amqp }).map(([name, port]) => `brokers.${name}.port=${port}`);
    const config = await nodeConfig({ data, sets: [...SETTINGS, ...brokers, `admin.port=${admin}`] });
    return new TestNode({ kafka, mqtt, amqp, admin }, config, await startNode(config));
  }

  private constructor(ports: Ports, config: Config, node: RunningNode) {
    this.#ports = ports;
    this.#config = config;
    this.#node = node;
  }

  async handle(request: Request): Promise<Results[Request['type']]> {
    switch (request.type) {
      case 'start':
        await this.#createTopics(request.topics);
        return this.#ports;
      case 'records':
        return readRecords(this.#node.storage, request.topic);
      case 'restart':
        await this.#node.stop();
        this.#node = await startNode(this.#config);
        return undefined;
    }
  }

  async #createTopics(topics: Readonly<Record<string, TopicOverrides>>): Promise<void> {
    const settings = { type: 'object', additionalProperties: false, properties: topicOverrides({ nullable: true }) };
    checkBody({ topics }, { properties: { topics: { type: 'object', additionalProperties: settings } } });
    for (const [name, overrides] of Object.entries(topics)) await this.#node.storage.createTopic(name, { overrides });
  }
}

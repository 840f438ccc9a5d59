import {
  type BrokerDefinition,
  type ConsumerGroupDetails,
  type ConsumerGroups,
  defineBroker,
  type GroupPosition,
  RobustError,
  type StorageAdapter,
} from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';

interface FakeGroup {
  readonly consumers: ConsumerGroupDetails['consumers'];
  readonly positions: GroupPosition[];
}

/** Consumer groups that a test controls, on the node's real storage. */
export class FakeGroups implements ConsumerGroups {
  readonly all = new Map<string, FakeGroup>();
  storage: StorageAdapter | undefined;

  add(name: string, positions: readonly GroupPosition[], consumers: FakeGroup['consumers'] = []): void {
    this.all.set(name, { positions: [...positions], consumers });
  }

  async list() {
    return [...this.all].map(([group, one]) => ({ group, ...stateOf(one) }));
  }

  async describe(group: string): Promise<ConsumerGroupDetails> {
    const found = this.#find(group);
    const positions = found.positions.map(async (position) => {
      const topic = this.storage?.topic(position.topic);
      const offsets = topic && (await this.storage?.shard(topic, position.shard).offsets());
      return { ...position, end: offsets?.committed };
    });
    const { consumers } = found;
    return { group, ...stateOf(found), protocol: 'range', consumers, positions: await Promise.all(positions) };
  }

  async reset(group: string, positions: readonly GroupPosition[]): Promise<void> {
    const { positions: own } = this.#find(group);
    for (const position of positions) {
      const at = own.findIndex(({ topic, shard }) => topic === position.topic && shard === position.shard);
      own.splice(at === -1 ? own.length : at, 1, position);
    }
  }

  async delete(group: string): Promise<void> {
    if (this.#find(group).consumers.length > 0) throw new RobustError('GROUP_ACTIVE', `group ${group} has members`);
    this.all.delete(group);
  }

  async *committed() {
    for (const [group, { positions }] of this.all) yield { group, positions };
  }

  /** The `change` option for `withNode`: replaces the node's brokers with one fake broker that serves these groups. */
  readonly change = (config: Config): Config => {
    const definition: BrokerDefinition = defineBroker({
      name: 'fake',
      apiVersion: 0.1,
      version: '0',
      configSchema: {},
      open: async ({ storage }) => {
        this.storage = storage;
        return { listeners: () => [], drain: async () => {}, close: async () => {}, groups: this };
      },
    });
    return { ...config, brokers: [{ name: 'fake', use: 'fake', source: 'a test', config: {}, definition }] };
  };

  #find(group: string): FakeGroup {
    const found = this.all.get(group);
    if (found === undefined) throw new RobustError('GROUP_UNKNOWN', `there is no group ${group}`);
    return found;
  }
}

function stateOf({ consumers }: FakeGroup): { state: string; members: number } {
  return { state: consumers.length > 0 ? 'Stable' : 'Empty', members: consumers.length };
}

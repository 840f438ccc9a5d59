import { hasRole } from '../broker/roles.ts';
import type { Listener } from '../broker.ts';
import type { ClusterClock } from '../cluster/cluster-clock.ts';
import { Member } from '../cluster/member.ts';
import { RESTORING } from '../cluster/member-warnings.ts';
import { ClusterMonitor } from '../cluster/monitor.ts';
import { refusePinnedShard, refuseStrandedRecords } from '../cluster/only-copies.ts';
import { type ClusterOperator, clusterOperator } from '../cluster/operator.ts';
import { Restoration } from '../cluster/restoration.ts';
import type { Shards } from '../cluster/shards.ts';
import { SharedPolicy } from '../cluster/shared-policy.ts';
import { clusterWarnings, nodeLimitWarnings } from '../cluster/warnings.ts';
import type { StorageProblem } from '../engine/status.ts';
import { StorageError } from '../runtime/errors.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { StorageOptions } from '../shard/options.ts';
import type { Topic } from '../topic.ts';
import { refuseRiskyStart } from '../topics/recorded-rules.ts';
import type { TopicTable } from '../topics/table.ts';
import type { Background } from './background.ts';
import type { MoveOptions } from './interface.ts';

interface StorageParts {
  readonly environment: ShardEnvironment;
  readonly clock: ClusterClock;
  readonly table: TopicTable;
  readonly shards: Shards;
  readonly background: Background;
  applyPolicy(policy: TopicPolicy): void;
}

/** The parts of a node's storage that exist only in a cluster. `join` creates them. */
export class StorageCluster {
  member: Member | undefined;
  monitor: ClusterMonitor | undefined;
  restoration: Restoration | undefined;
  sharedPolicy: SharedPolicy | undefined;
  operator: ClusterOperator | undefined;
  /** Set when another process has taken this node's place in the cluster. */
  replaced: StorageError | undefined;
  readonly #options: StorageOptions;
  readonly #parts: StorageParts;
  readonly #environment: ShardEnvironment;
  readonly #clock: ClusterClock;

  constructor(options: StorageOptions, parts: StorageParts) {
    this.#options = options;
    this.#parts = parts;
    this.#environment = parts.environment;
    this.#clock = parts.clock;
  }

  async join(): Promise<void> {
    const { cluster } = this.#environment;
    if (cluster === undefined) return;
    const topics = (): Iterable<Topic> => this.#parts.table.stored.all();
    const topicById = (id: string): Topic | undefined => this.#parts.table.stored.byId(id)?.topic;
    await refuseStrandedRecords({ ...this.#environment, cluster, topics, topicById }, this.#environment.traits);
    this.member = await Member.join({
      ...this.#options,
      ...this.#environment,
      cluster,
      instances: () => [...this.#environment.engines.keys()],
      clock: this.#clock,
      topics,
      topicById,
      onTopicChanged: (listener) => this.#parts.table.stored.listen(({ topic }) => listener(topic.id)),
      replaced: (error) => {
        this.replaced = error;
        for (const log of this.#parts.shards.logs()) log.stop(error);
      },
    });
    const { table, applyPolicy } = this.#parts;
    const own = table.policy;
    const first = async (): Promise<TopicPolicy> => {
      const { protectData, acceptDataLoss } = this.#options;
      if (protectData === true) await refuseRiskyStart(this.#environment, table, acceptDataLoss === true);
      return own;
    };
    const policy = await SharedPolicy.open(this.#environment, own, applyPolicy, first);
    this.sharedPolicy = policy;
    const { voters = async () => [] } = this.#options;
    const parts = { ...this.#environment, cluster, topics, topicById, voters, configs: this.#parts.background.configs };
    this.monitor = new ClusterMonitor(parts);
    if (this.member.isRestoring) this.restoration = new Restoration(parts);
    this.operator = clusterOperator({
      ...parts,
      policy,
      balancer: this.member.balancer,
      ahead: () => this.#clock.aheadOfMajority(),
    });
  }

  async moveShard(topic: Topic, index: number, to: number, { refusePinned = false }: MoveOptions = {}): Promise<void> {
    const { cluster } = this.#environment;
    if (cluster?.acceptsShards(to) !== true)
      throw new StorageError('INVALID_ARGUMENT', `no node ${to} is up in this cluster as a broker`, {
        hint: 'Specify a node that `robust-server cluster status` shows as up, with the role broker',
      });
    const missing = cluster.missingInstance(to, topic);
    if (missing !== undefined) throw new StorageError('ENGINE_UNKNOWN', `node ${to} has no engine instance ${missing}`);
    if (cluster.needsConfirmation(to, topic))
      throw new StorageError(
        'INVALID_ARGUMENT',
        `node ${to} is unconfirmed, and ${topic.name} is on a node-local engine`,
        {
          hint: `If it is on the right volume, run \`robust-server cluster confirm ${to}\``,
        },
      );
    if (!cluster.mayOwn(to, topic))
      throw new StorageError(
        'INVALID_ARGUMENT',
        `node ${to} is disposable, and ${topic.name} is on a node-local engine`,
      );
    this.#parts.shards.ownerOf(topic, index);
    if (refusePinned) await refusePinnedShard({ ...this.#environment, cluster }, { topic, index, to });
    await cluster.move(topic.id, index, to);
  }

  warnings(): readonly StorageProblem[] {
    const { cluster, engines } = this.#environment;
    if (cluster === undefined) return [];
    const own = clusterWarnings({ cluster, engines, clock: this.#clock, policy: this.sharedPolicy });
    const tooMany = nodeLimitWarnings(cluster.registered().length, this.#options.maxNodes);
    return [...own, ...tooMany, ...(this.monitor?.warnings() ?? [])];
  }

  nodeProblems(): readonly StorageProblem[] {
    const { nodeId, traits } = this.#environment;
    const where = `node ${nodeId}`;
    if (this.replaced !== undefined) return [{ code: this.replaced.code, where, detail: this.replaced.message }];
    if (this.isIsolated())
      return [
        { code: 'NODE_IMPAIRED', where, detail: 'it is cut off from the other nodes. Check the network and its MTU' },
      ];
    // A broker with a bad disk still serves clients. Any other node is then missing from the journal's quorum.
    if (this.member?.health.impairment === 'disk' && !hasRole(traits ?? {}, 'broker'))
      return [{ code: 'NODE_IMPAIRED', where, detail: 'its journal disk is full, broken or slow' }];
    if (this.restoration?.isInProgress === true) return [{ code: 'NODE_RESTORING', where, detail: RESTORING }];
    return [];
  }

  isIsolated(): boolean {
    const health = this.member?.health;
    return health !== undefined && (health.isStale || health.isCutOff);
  }

  async announce(listeners: readonly Listener[], mappedTopics?: ReadonlyMap<string, number>): Promise<void> {
    await this.member?.announce(
      Object.fromEntries(
        listeners.map(({ setting, host, port, advertised }) => [setting, advertised ?? { host, port }]),
      ),
      [...(mappedTopics ?? [])],
    );
  }
}

import { Queues } from '@robustmq/broker-common/internal/queue';
import { type HostOptions, openWhenUsed, StateHost } from '@robustmq/broker-common/internal/state';
import type { StorageAdapter, Timer } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { committedIn } from '../filtered/filtered-topics.ts';
import type { GroupCommand } from '../groups/commands.ts';
import { groupMachine } from '../groups/group-machine.ts';
import { groupReaders } from '../groups/group-readers.ts';
import type { KafkaSettings } from '../settings.ts';
import { TransactionHost } from '../transactions/transaction-host.ts';

/** The interval between cleanups of expired group state. */
const CLEANUP_INTERVAL_MS = 60_000;

interface Options extends HostOptions {
  readonly settings: KafkaSettings;
}

/** The groups and transactions of this node. */
export class Coordinators {
  readonly groups: StateHost<GroupCommand>;
  readonly transactions: TransactionHost;
  readonly queues: Queues;
  readonly #options: Options;
  readonly #stop = new AbortController();
  #timer: Timer | undefined;
  #isStarted = false;
  #refCount = 0;

  /**
   * All Kafka brokers on a node share one instance, with the settings of the first, because two state machines on one
   * log would not see each other's changes. Each caller must release it once.
   */
  static acquire(options: Options): Coordinators {
    const services = sharedOn(options.storage);
    services.kafkaCoordinators ??= new Coordinators(options);
    const coordinators = services.kafkaCoordinators;
    coordinators.#refCount++;
    return coordinators;
  }

  /** The shared instance, without acquiring it. Undefined if nobody holds it. */
  static of(storage: StorageAdapter): Coordinators | undefined {
    return sharedOn(storage).kafkaCoordinators;
  }

  constructor(options: Options) {
    this.#options = options;
    this.groups = new StateHost<GroupCommand>('__groups', groupMachine(options.settings), options);
    this.transactions = new TransactionHost(this.groups, options);
    this.queues = Queues.acquire(options);
    servicesOf(options.storage).readers.register('kafka-group', groupReaders(this.groups, options.storage));
  }

  /** Opens each coordinator once its topic exists, without waiting for a client. Idempotent. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    const { storage, clock, logger } = this.#options;
    const onError = (err: unknown): void => logger.debug({ err }, 'coordinators cannot be opened yet');
    const options = { storage, clock, signal: this.#stop.signal, onError };
    const openGroups = (): Promise<unknown> => {
      if (this.#timer === undefined) this.#scheduleCleanup();
      return this.groups.shards();
    };
    void openWhenUsed({ ...options, topic: '__groups', open: openGroups });
    void openWhenUsed({ ...options, topic: '__transactions', open: () => this.transactions.state.shards() });
  }

  async release(): Promise<void> {
    if (--this.#refCount > 0) return;
    sharedOn(this.#options.storage).kafkaCoordinators = undefined;
    this.#stop.abort();
    this.#timer?.cancel();
    await Promise.all([this.transactions.state.close(), this.groups.close(), this.queues.release()]);
  }

  #scheduleCleanup(): void {
    const { clock, logger } = this.#options;
    this.#timer = clock.timer(CLEANUP_INTERVAL_MS, () => {
      this.#scheduleCleanup();
      this.groups
        .shards()
        .then((shards) => Promise.all(shards.map((shard) => this.#cleanUp(shard))))
        .catch((err: unknown) => logger.debug({ err }, 'offset cleanup failed and will be retried'));
    });
  }

  /** Cleans up in steps, starting each after the previous one is durable. */
  async #cleanUp(shard: number): Promise<void> {
    const topics = { nameOf: (id: string) => committedIn(this.#options.storage, id)?.name };
    while (!(await this.groups.request<boolean>({ shard }, (to) => ({ type: 'tidy', topics, to }))));
  }
}

/** What the Kafka brokers of a node share. */
interface SharedCoordinators {
  kafkaCoordinators?: Coordinators | undefined;
}

function sharedOn(storage: StorageAdapter): SharedCoordinators {
  return servicesOf(storage).brokers;
}

import type { Topic } from '../adapter.ts';
import { StorageError } from '../errors.ts';
import { Loop } from '../loop.ts';
import { FollowedRows } from '../meta/followed-rows.ts';
import type { Meta, MetaGuard } from '../meta/port.ts';
import { sleep } from '../sleep.ts';
import type { Clock, Logger, Metrics, Random } from '../world.ts';
import { Balancer } from './balancer.ts';
import { Controller } from './controller.ts';
import { NodeHealth, type NodeHealthOptions } from './health/node-health.ts';
import { BEAT_MS, BEATS, type BeatRow, beatCodec, NODES, type NodeRow, nodeCodec } from './rows.ts';

/** After this long without a failure, the node's earlier failures are forgotten. */
const FORGET_FAILURES_MS = 3_600_000;

export interface MemberOptions extends NodeHealthOptions {
  /** Of the program. */
  readonly version?: string | undefined;
  /** Names of its engine instances. */
  readonly instances: readonly string[];
  readonly meta: Meta;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  topics(): Iterable<Topic>;
  topicById(id: string): Topic | undefined;
  /** A node has said what time it has; `undefined`: it never will again. */
  heard(node: string, at: number | undefined): void;
  /** Another process runs with this node's id: this one must serve nothing more. */
  replaced(error: StorageError): void;
}

/** This process as a node of the cluster: it registers, says that it lives, and is the controller when it has to be. */
export class Member {
  readonly #options: MemberOptions;
  readonly #beats: FollowedRows<BeatRow>;
  readonly balancer: Balancer;
  readonly health: NodeHealth;
  readonly #controller: Controller;
  /** Apart from the beats, which may wait for Meta. */
  readonly #checking: Loop;
  readonly #beating: Loop;
  /** Apart from the beats: a controller that is silent while it names many owners would be taken for dead, and so would the next. */
  readonly #controlling: Loop;
  #session = '';
  /** Sessions of this process of which Meta may know. */
  readonly #begun = new Set<string>();
  /** The row of this session. */
  #guard: MetaGuard = { key: '', revision: 0 };
  #listeners: NodeRow['listeners'];
  #count = 0;
  /** As this process wrote it last. */
  #row: NodeRow | undefined;
  #failedAt = 0;
  #isReplaced = false;

  private constructor(options: MemberOptions, beats: FollowedRows<BeatRow>, health: NodeHealth) {
    this.health = health;
    this.#options = options;
    this.#beats = beats;
    this.balancer = new Balancer(options);
    this.#controller = new Controller({
      ...options,
      balancer: this.balancer,
      beatOf: (node) => beats.get(String(node)),
    });
    const { clock, logger } = options;
    const often = { intervalMs: BEAT_MS, clock, logger };
    this.#checking = new Loop({ ...often, name: 'health', round: async () => this.#check() });
    this.#beating = new Loop({ ...often, name: 'beats', round: () => this.#beat() });
    this.#controlling = new Loop({ ...often, name: 'controller', round: (topicIds) => this.#control(topicIds) });
  }

  /** @throws INVALID_ARGUMENT: the node was removed */
  static async join(options: MemberOptions): Promise<Member> {
    const { meta, clock, random, logger } = options;
    const health = new NodeHealth(options);
    const beats = await FollowedRows.open({
      ...{ meta, clock, random, logger },
      prefix: BEATS,
      codec: beatCodec,
      took: (node, known) => {
        if (known !== undefined) health.heard(Number(node), known.row);
        if (Number(node) !== options.cluster.node) options.heard(node, known?.row.at);
      },
    });
    const member = new Member(options, beats, health);
    await member.#register();
    member.#checking.run();
    member.#beating.run();
    member.#controlling.run();
    return member;
  }

  /** Where clients reach this node. */
  async announce(listeners: NonNullable<NodeRow['listeners']>): Promise<void> {
    this.#listeners = listeners;
    await this.#register();
  }

  /** The topic may need owners. */
  look(topicId: string): void {
    if (this.#options.cluster.isController) this.#controlling.runFor(topicId);
  }

  /** Tells the others that this node is gone, so that nobody waits for its silence. */
  async leave(): Promise<void> {
    this.health.close();
    await Promise.all([this.#checking.stop(), this.#beating.stop(), this.#controlling.stop()]);
    await this.#beats.close();
    if (this.#isReplaced) return;
    const { meta, random, traits } = this.#options;
    await this.#controller.leave();
    // an operator may have changed the row since this node wrote it
    const { key } = this.#guard;
    const found = await meta.get(key);
    const row = found && nodeCodec.decode(found.value, key);
    if (found === undefined || row?.state !== 'up' || !this.#begun.has(row.session)) return;
    const value = nodeCodec.encode({ session: row.session, state: 'down', ...traits, ...lastingOf(row) });
    await meta.commit({ id: random.uuid(), guards: [{ key, revision: found.revision }], puts: [{ key, value }] });
  }

  #check(): void {
    this.health.tick();
    this.#options.cluster.isStale = this.health.isStale;
  }

  async #control(topicIds: readonly string[] | undefined): Promise<void> {
    if (this.#isReplaced) return;
    await (topicIds === undefined
      ? this.#controller.round(this.#session, this.#count)
      : this.#controller.place(topicIds));
  }

  async #beat(): Promise<void> {
    if (this.#isReplaced) return;
    const { meta, random } = this.#options;
    const result = await meta.commit({ id: random.uuid(), guards: [this.#guard], puts: [this.#nextBeat()] });
    if (result.ok) this.#beaten();
    if (!result.ok || this.health.impairment !== this.#row?.impaired || this.#mayForgetFailures())
      await this.#register();
  }

  #nextBeat(): { readonly key: string; readonly value: Uint8Array } {
    const { cluster, clock } = this.#options;
    const row = { count: this.#count + 1, at: Math.floor(clock.wall()), ...this.health.report() };
    return { key: `${BEATS}${cluster.node}`, value: beatCodec.encode(row) };
  }

  #beaten(): void {
    this.#count++;
    this.health.beat();
  }

  #mayForgetFailures(): boolean {
    const { failures = 0, impaired } = this.#row ?? {};
    const quietMs = this.#options.clock.monotonic() - this.#failedAt;
    return failures > 0 && impaired === undefined && quietMs >= FORGET_FAILURES_MS;
  }

  /** The controller counts a node that it declares down. This adds a crash that it did not notice, and a new impairment. */
  #failuresAfter(row: NodeRow | undefined): number {
    const hasCrashed = this.#session === '' && row?.state === 'up';
    const isNewlyImpaired = this.health.impairment !== undefined && this.#row?.impaired === undefined;
    const before = row?.state === 'up' && this.#mayForgetFailures() ? 0 : (row?.failures ?? 0);
    return before + Number(hasCrashed || isNewlyImpaired);
  }

  /** Begins a session: at the start, and when the others took the node for dead. */
  async #register(): Promise<void> {
    const { cluster, meta, clock, random, logger } = this.#options;
    const key = `${NODES}${cluster.node}`;
    for (;;) {
      const found = await meta.get(key);
      const row = found && nodeCodec.decode(found.value, key);
      if (row?.state === 'removed') return this.#refuse(removed(cluster.node));
      if (row !== undefined && this.#session !== '' && !this.#begun.has(row.session))
        return this.#refuse(twice(cluster.node));
      const { impairment } = this.health;
      const isDraining = row?.decommissioning === true || (this.#session !== '' && row?.draining === true);
      const next: NodeRow = {
        session: random.uuid(),
        state: 'up',
        ...this.#options.traits,
        instances: this.#options.instances,
        ...(this.#options.version !== undefined && { version: this.#options.version }),
        ...(this.#listeners !== undefined && { listeners: this.#listeners }),
        ...lastingOf({ ...row, failures: this.#failuresAfter(row) }),
        ...(isDraining && { draining: true }),
        ...(impairment !== undefined && { impaired: impairment, unwritable: true }),
      };
      this.#begun.add(next.session);
      const result = await meta.commit({
        id: random.uuid(),
        guards: [{ key, revision: found?.revision ?? 0 }],
        puts: [{ key, value: nodeCodec.encode(next) }, this.#nextBeat()],
      });
      if (!result.ok) continue;
      this.#session = next.session;
      if (impairment !== this.#row?.impaired) {
        if (impairment === undefined) logger.info({}, 'this node can serve again');
        else logger.warn({ impairment }, 'this node is impaired: other nodes take its shards over');
      }
      if (next.failures !== this.#row?.failures || this.#row?.impaired !== undefined)
        this.#failedAt = clock.monotonic();
      this.#row = next;
      this.#beaten();
      this.#guard = { key, revision: result.revision };
      return;
    }
  }

  /** @throws at the start */
  #refuse(error: StorageError): void {
    if (this.#session === '') throw error;
    this.#isReplaced = true;
    this.#options.logger.error({ err: error }, 'this node serves nothing any more');
    this.#options.replaced(error);
  }
}

/** Whether a process runs as this node now. It takes two beats to say so: the last one of a killed process may come late. */
export async function isBeating(meta: Meta, node: number, clock: Clock): Promise<boolean> {
  const found = await meta.get(`${NODES}${node}`);
  if (found === undefined || nodeCodec.decode(found.value, found.key).state !== 'up') return false;
  const lastBeat = async (): Promise<number | undefined> => (await meta.get(`${BEATS}${node}`))?.revision;
  for (let beats = 0; beats < 2; beats++) {
    const before = await lastBeat();
    await sleep({ clock }, 3 * BEAT_MS);
    if ((await lastBeat()) === before) return false;
  }
  return true;
}

/** What a node's row keeps across restarts. */
function lastingOf({ decommissioning, failures = 0 }: Partial<NodeRow>): Partial<NodeRow> {
  return { ...(decommissioning === true && { decommissioning }), ...(failures > 0 && { failures }) };
}

function removed(node: number): StorageError {
  return new StorageError('INVALID_ARGUMENT', `node ${node} was removed from the cluster`, {
    hint: 'Start it with another node id, and with an empty data directory',
  });
}

function twice(node: number): StorageError {
  return new StorageError('NOT_OWNER', `another process has joined the cluster as node ${node}`, {
    retryable: false,
    hint: 'Give each node an id of its own',
  });
}

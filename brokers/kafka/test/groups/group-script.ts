import type { Step } from '@robustmq/broker-common/internal/state';
import type { ErrorName } from '../../src/error-codes.ts';
import type { GroupCommand, JoinCommand } from '../../src/groups/commands.ts';
import { groupMachine } from '../../src/groups/group-machine.ts';
import type { Groups } from '../../src/groups/groups.ts';
import type { JoinAnswer, SyncAnswer } from '../../src/groups/members.ts';
import type { Out, Reply } from '../../src/groups/step-context.ts';
import { DEFAULT_SETTINGS, type KafkaSettings } from '../../src/settings.ts';

/** A minimal host: records are durable immediately, and responses become lines of a transcript. */
export class GroupScript {
  now = 1_000_000;
  /** The newest record of each key, as compaction leaves them. */
  readonly log = new Map<string, Uint8Array>();
  readonly machine;
  state: Groups;
  readonly #generations = new Map<string, number>();
  #responses: string[] = [];

  constructor(settings: Partial<KafkaSettings> = {}) {
    this.machine = groupMachine({ ...DEFAULT_SETTINGS, groupInitialRebalanceDelayMs: 0, ...settings });
    this.state = this.machine.create();
  }

  /** Returns the responses since the last call. */
  responses(): string[] {
    const lines = this.#responses;
    this.#responses = [];
    return lines;
  }

  /**
   * Members are identified by `name`: `a` joins without an id, is assigned the id `a`, and appears as `a` in the
   * transcript.
   */
  join(name: string, options: Partial<JoinCommand> = {}): Reply<JoinAnswer> {
    const to = this.#reply<JoinAnswer>((answer) => {
      this.#generations.set(answer.memberId, answer.generation);
      if (answer.error !== 'NONE') return `${name}: ${answer.error}`;
      const { generation, protocol, leader, members, skipAssignment } = answer;
      const leads = leader === answer.memberId ? `, leads ${members.map(({ memberId }) => memberId).join(' ')}` : '';
      return `${name}: joined ${generation}, ${protocol}${leads}${skipAssignment ? ', nothing to assign' : ''}`;
    });
    this.run({
      type: 'join',
      group: 'g',
      memberId: '',
      instanceId: null,
      freshId: name,
      clientId: 'c',
      clientHost: 'h',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols: protocolsOf('range'),
      requiresKnownMemberId: false,
      canSkipAssignment: false,
      to,
      ...options,
    });
    return to;
  }

  /** `shares` are the leader's assignments, such as `{ a: '0', b: '1' }`. */
  sync(name: string, shares: Record<string, string> = {}, options: object = {}): void {
    const assignments = new Map(Object.entries(shares).map(([id, share]) => [id, Buffer.from(share)]));
    const to = this.#reply<SyncAnswer>(({ error, assignment }) =>
      error === 'NONE' ? `${name}: gets ${Buffer.from(assignment)}` : `${name}: ${error}`,
    );
    const defaults = { instanceId: null, protocolType: null, protocol: null };
    this.run({
      type: 'sync',
      group: 'g',
      memberId: name,
      generation: this.#generationOf(name),
      ...defaults,
      assignments,
      to,
      ...options,
    });
  }

  beat(name: string, options: object = {}): void {
    const to = this.#reply<ErrorName>((error) => `${name}: ${error === 'NONE' ? 'fine' : error}`);
    this.run({
      type: 'heartbeat',
      group: 'g',
      memberId: name,
      generation: this.#generationOf(name),
      instanceId: null,
      to,
      ...options,
    });
  }

  leave(name: string): void {
    const to = this.#reply<{ members: readonly ErrorName[] }>(({ members }) => `${name} leaves: ${members.join()}`);
    this.run({ type: 'leave', group: 'g', members: [{ memberId: name, instanceId: null }], to });
  }

  /** Commits an offset for partition 0 of a topic, as member `by` or without membership. */
  commit(offset: number, { by = '', group = 'g', topic = 't', metadata = '', retentionMs = -1 } = {}): void {
    const to = this.#reply<readonly ErrorName[]>((errors) => `commit ${offset}: ${errors.join()}`);
    const offsets = [{ topicId: topic, partition: 0, offset, leaderEpoch: 3, metadata }];
    const generation = by === '' ? -1 : this.#generationOf(by);
    this.run({ type: 'commit', group, memberId: by, generation, instanceId: null, retentionMs, offsets, to });
  }

  committed(group = 'g'): string[] {
    return [...(this.state.get(group)?.offsets ?? [])].flatMap(([topic, partitions]) =>
      [...partitions].map(([partition, { offset, metadata }]) => `${topic}/${partition} ${offset} ${metadata}`.trim()),
    );
  }

  /** Runs a full cleanup round. `topics` are the topics that exist. */
  tidy(...topics: string[]): void {
    let isOver = false;
    const to: Reply<boolean> = {
      answered: (isDone) => {
        isOver = isDone;
      },
      failed: () => {},
    };
    const nameOf = (id: string): string | undefined => (topics.includes(id) ? id : undefined);
    while (!isOver) this.run({ type: 'tidy', topics: { nameOf }, to });
  }

  run(command: GroupCommand): void {
    this.#applyStep(this.machine.handle(this.state, command, this.now));
  }

  /** Advances time, running everything that becomes due. */
  pass(ms: number): void {
    const until = this.now + ms;
    while (this.machine.due(this.state) <= until) {
      this.now = Math.max(this.now, this.machine.due(this.state));
      this.#applyStep(this.machine.tick(this.state, this.now));
    }
    this.now = until;
  }

  /** Simulates a coordinator change: a new node replays the log. Waiting requests get no response. */
  changeOwner(): void {
    this.state = this.replayed();
    this.machine.loaded?.(this.state, this.now);
  }

  replayed(): Groups {
    const state = this.machine.create();
    for (const [key, value] of this.log) this.machine.apply(state, { key, value });
    return state;
  }

  #applyStep({ records, out }: Step<Out>): void {
    for (const record of records) {
      this.machine.apply(this.state, record);
      this.log.delete(record.key);
      if (record.value !== null) this.log.set(record.key, record.value);
    }
    for (const { to, answer } of out) to.answered(answer);
  }

  #reply<A>(line: (answer: A) => string): Reply<A> {
    return {
      answered: (answer) => {
        this.#responses.push(line(answer));
      },
      failed: () => {},
    };
  }

  #generationOf(name: string): number {
    return this.#generations.get(name) ?? -1;
  }
}

/** Protocols in the order of preference, each with a subscription to topic `t`. */
export function protocolsOf(...names: string[]): JoinCommand['protocols'] {
  return names.map((name) => ({ name, metadata: subscription('t') }));
}

/** Encodes a consumer subscription: version 0, the topics, and no user data. */
export function subscription(...topics: string[]): Buffer {
  const count = Buffer.from([0, 0, 0, 0, 0, topics.length]);
  return Buffer.concat([
    count,
    ...topics.map((topic) => Buffer.from(`\0${String.fromCharCode(topic.length)}${topic}`)),
    Buffer.alloc(4, 255),
  ]);
}

/** Serializes the stored part of the state in a canonical order. */
export function storedIn(groups: Groups): string {
  const all = [...groups].map(({ id, storedHead, storedMembers, offsets }) => ({
    id,
    storedHead,
    members: [...storedMembers].map(([member, row]) => `${member} ${JSON.stringify(row)}`).sort(),
    offsets: [...offsets]
      .map(([topic, partitions]) => `${topic} ${JSON.stringify([...partitions].sort(([a], [b]) => a - b))}`)
      .sort(),
  }));
  const kept = all.filter(
    ({ storedHead, members, offsets }) => storedHead !== null || members.length + offsets.length > 0,
  );
  return JSON.stringify(kept.sort((a, b) => (a.id < b.id ? -1 : 1)));
}

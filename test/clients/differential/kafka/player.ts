/** Plays one step at a time, then reads back all state, then deletes what the scenario created. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Broker, Interrupt, Transcript } from '../protocol.ts';
import { Client } from './client.ts';
import { Consumer } from './consumer.ts';
import { ConsumerMembers } from './consumer-members.ts';
import { GROUPS, type Step, TOPICS, TRANSACTIONAL_IDS } from './generator.ts';
import { deleteGroup, listGroups } from './groups.ts';
import { deleteRecords, findOffset, isPartlyHidden, listOffsets, TIME } from './logs.ts';
import { Members } from './members.ts';
import { Offsets } from './offsets.ts';
import { Producers } from './producers.ts';
import { Topics } from './topics.ts';

/** Gives background work a chance to run. No outcome depends on it. */
const IDLE_MS = 50;
/** Steps that may wake a waiting fetch. Initializing a producer does, if it aborts an open transaction. */
const FETCH_WAKING_STEPS = new Set([
  'produce',
  'produceInTransaction',
  'initProducer',
  'commitInTransaction',
  'expireTransaction',
  'endTransaction',
  'deleteTopic',
]);

export async function play(steps: readonly (Step | Interrupt)[], broker: Broker): Promise<Transcript> {
  const client = new Client(broker);
  const player = new Player(
    client,
    steps.every((step) => step.do !== 'interrupt'),
  );
  const transcript: Record<string, string[]> = {};
  try {
    for (const [at, step] of steps.entries()) transcript[`${at} ${JSON.stringify(step)}`] = await player.runStep(step);
    for await (const step of player.audit()) transcript[`finally ${JSON.stringify(step)}`] = await player.runStep(step);
    await player.cleanUp();
    return transcript;
  } finally {
    player.close();
  }
}

class Player {
  readonly #client: Client;
  readonly #isComparedWithKafka: boolean;
  readonly #topics: Topics;
  readonly #offsets: Offsets;
  readonly #consumer: Consumer;
  readonly #producers: Producers;
  readonly #consumerMembers: ConsumerMembers;
  readonly #groups: Readonly<Record<string, Members>>;

  constructor(client: Client, isComparedWithKafka: boolean) {
    this.#isComparedWithKafka = isComparedWithKafka;
    this.#offsets = new Offsets(client);
    this.#consumer = new Consumer(client);
    this.#client = client;
    this.#topics = new Topics(client);
    this.#producers = new Producers(client);
    this.#consumerMembers = new ConsumerMembers(client);
    this.#groups = Object.fromEntries(GROUPS.map((group) => [group, new Members(client, group)]));
  }

  async runStep(step: Step | Interrupt): Promise<string[]> {
    const outcome = await this.#execute(step);
    return FETCH_WAKING_STEPS.has(step.do) ? [outcome, ...(await this.#consumer.awaitPoll())] : [outcome];
  }

  close(): void {
    this.#consumer.stopPolling();
    this.#client.close();
  }

  async #execute(step: Step | Interrupt): Promise<string> {
    if ('group' in step) return this.#executeGroupStep(step, this.#groups[step.group]);
    const [client, topics, producers] = [this.#client, this.#topics, this.#producers];
    switch (step.do) {
      case 'createTopic':
        // an intended difference: Kafka lets a transaction continue in a new topic of the same name
        if (this.#isComparedWithKafka && (await client.partitionCount(step.topic)) === 0)
          await producers.commitAllOn(step.topic);
        return topics.create(step);
      case 'deleteTopic':
        return topics.delete(step.topic);
      case 'addPartitions':
        return topics.addPartitions(step);
      case 'alterConfig':
        return topics.alterConfig(step);
      case 'describeTopic':
        return topics.describe(step.topic);
      case 'produce':
      case 'produceInTransaction':
        return producers.produce(step);
      case 'resend':
        return producers.resend(step);
      case 'initProducer':
        return producers.init(step.producer, step.keepsId);
      case 'endTransaction':
        return producers.end(step);
      case 'expireTransaction':
        return producers.expire(step);
      case 'poll':
        return this.#consumer.poll(step);
      case 'describeTransaction':
        return producers.describeTransaction(step.id);
      case 'describeProducers':
        return producers.describe(step);
      case 'fetch':
        return this.#consumer.fetch(step);
      case 'listOffsets':
        // an intended difference: Kafka's search for the largest timestamp includes hidden records
        if (this.#isComparedWithKafka && step.time === TIME.max && (await isPartlyHidden(client, step)))
          return 'skipped';
        return listOffsets(client, step);
      case 'deleteRecords':
        this.#consumer.stopPolling();
        return deleteRecords(client, step);
      case 'consumerJoin':
        return this.#consumerMembers.join(step);
      case 'consumerLeave':
        return this.#consumerMembers.leave(step.member);
      case 'consumerRequest':
        return this.#consumerMembers.request(step);
      case 'listGroups':
        return listGroups(client);
      case 'reconnect':
        client.disconnect();
        return '';
      case 'idle':
        return sleep(IDLE_MS, '');
      case 'interrupt':
        return this.#interrupt();
    }
  }

  /** Steps that read everything back, before and after the open transactions commit. */
  async *audit(): AsyncGenerator<Step> {
    yield { do: 'listGroups' };
    for (const id of TRANSACTIONAL_IDS) yield { do: 'describeTransaction', id };
    for (const group of GROUPS) yield { do: 'fetchOffsets', group, isAll: false, requireStable: true };
    yield* this.#auditLogs(0);
    for (const producer of this.#producers.names())
      yield { do: 'endTransaction', producer, isCommit: true, isRepeated: false };
    yield* this.#auditLogs(1);
    for (const topic of TOPICS) yield { do: 'describeTopic', topic };
    for (const group of GROUPS) {
      yield { do: 'describeGroup', group };
      yield { do: 'fetchOffsets', group, isAll: true, requireStable: true };
    }
  }

  async cleanUp(): Promise<void> {
    for (const [group, members] of Object.entries(this.#groups)) {
      for (const name of members.names()) await members.leave(name, false);
      await deleteGroup(this.#client, group);
    }
    await this.#consumerMembers.cleanUp();
    await this.#topics.discard(TOPICS);
  }

  async #executeGroupStep(step: Extract<Step, { group: string }>, members: Members): Promise<string> {
    switch (step.do) {
      case 'join':
        return members.join(step);
      case 'heartbeat':
        return members.heartbeat(step);
      case 'leave':
        return members.leave(step.member, step.isByAdmin);
      case 'commit':
        return this.#offsets.commit(step, members.identity(step.member, step.isStale));
      case 'fetchOffsets':
        return this.#offsets.fetch(step);
      case 'deleteOffset':
        // an intended difference: until the rebalance ends, Kafka counts the subscription of a member that has left
        await members.settle();
        return this.#offsets.delete(step);
      case 'describeGroup':
        return members.describe();
      case 'deleteGroup':
        return deleteGroup(this.#client, step.group);
      case 'commitInTransaction':
        this.#offsets.noteWriter(step, step.producer[0]);
        return this.#producers.commitOffset(step, members.identity(step.member, step.isStale));
    }
  }

  async *#auditLogs(isolation: number): AsyncGenerator<Step> {
    for (const topic of TOPICS)
      for (let partition = (await this.#client.partitionCount(topic)) - 1; partition >= 0; partition--) {
        const { offset } = await findOffset(this.#client, { topic, partition }, TIME.earliest, isolation);
        yield { do: 'fetch', topic, partition, offset, isolation, maxBytes: 100_000 };
        if (isolation === 0) yield { do: 'describeProducers', topic, partition };
      }
  }

  async #interrupt(): Promise<string> {
    const groups = Object.values(this.#groups);
    // like Kafka, a new coordinator knows only the last completed rebalance
    for (const members of groups) await members.settle();
    await this.#client.broker.interrupt();
    this.#client.disconnect();
    // this also waits for the coordinators: while one loads, it accepts every heartbeat, as Kafka's does
    const described = groups.map((members) => members.describe());
    return (await Promise.all([...described, this.#consumerMembers.settle()])).join('; ');
  }
}

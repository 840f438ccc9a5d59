import { CODES, RemotingWire } from '../../../support/remoting-wire.ts';
import { eventually } from '../../../support/wait.ts';
import type { Broker, Interrupt, Transcript } from '../protocol.ts';
import { FILTERS, GROUPS, POLICIES, type Send, type Step, type Via } from './generate.ts';
import { GroupPlayer, type Scene } from './group.ts';
import { GrpcClient } from './grpc.ts';
import { receivedLetter } from './observe.ts';
import { type Pulled, RemotingClient } from './remoting.ts';
import { REQUESTS } from './requests.ts';

export async function play(steps: readonly (Step | Interrupt)[], broker: Broker): Promise<Transcript> {
  const player = new Player(broker);
  try {
    await player.begin();
    for (const [at, step] of steps.entries()) await player.play(at, step);
    return player.transcript;
  } finally {
    player.close();
  }
}

class Player implements Scene {
  readonly transcript: Record<string, string[]> = {};
  readonly sent: string[] = [];
  readonly topic: string;
  remoting: RemotingClient;
  readonly #broker: Broker;
  readonly #groups: GroupPlayer[];
  readonly #seen = new Map<string, number>();
  #step = 'setup';

  constructor(broker: Broker) {
    this.#broker = broker;
    this.topic = `${broker.prefix}orders`;
    this.#groups = GROUPS.map((name) => new GroupPlayer(this, broker.prefix + name, name === 'ordered'));
  }

  async begin(): Promise<void> {
    await this.#connect();
    await this.remoting.wire.setTopic(this.topic, 1);
    const names = new RemotingWire(this.#broker.remotingPort());
    await eventually(async () => (await names.ask(CODES.route, { topic: this.topic })).code === 0);
    names.close();
    for (const group of this.#groups) await this.#configure(group, 1, 'standard');
  }

  async play(at: number, step: Step | Interrupt): Promise<void> {
    this.#step = `${at} ${[step.do, step.via, step.group].filter(Boolean).join(' ')}`;
    if (step.do === 'interrupt') return await this.#interrupt();
    if (step.do === 'send') return await this.#send(`M${at}`, step);
    if (step.do === 'filter') return await this.#filter(at, step.via, FILTERS[step.filter]);
    const { remoting, topic } = this;
    const group = this.#groups[GROUPS.indexOf(step.group)];
    switch (step.do) {
      case 'consume':
        await group.consume(step);
        return await this.#progress(group);
      case 'progress':
        return await this.#progress(group);
      case 'configure':
        return await this.#configure(group, step.retries, step.policy);
      case 'reset': {
        const fields = { group: group.name, topic, timestamp: step.to === 'start' ? 1 : -1, isForce: true };
        this.note('status', (await remoting.ask('INVOKE_BROKER_TO_RESET_OFFSET', fields)).code);
        group.finished = step.to === 'start' ? 0 : this.sent.length;
        // Apache completes a reset when the group next reads
        await group.consume({ via: step.via, failures: 0, how: 'retry' });
        return await this.#progress(group);
      }
      case 'ask': {
        const [name, fields] = REQUESTS[step.request];
        const answer = await remoting.ask(name, {
          topic,
          queueId: 0,
          group: group.name,
          consumerGroup: group.name,
          ...fields,
        });
        const numbers = `${answer.body}`.match(/"(\w+QueueNums|perm|minOffset)":\d+/g)?.sort();
        return this.note(step.request, { status: answer.code, offset: answer.extFields?.offset, numbers });
      }
      case 'letters':
        if (group.deadLetters === 0) return;
        for (const letter of await this.#readAsNewGroup(
          at,
          `%DLQ%${group.name}`,
          (all) => all.length >= group.deadLetters,
        ))
          this.note('letter', receivedLetter(letter));
        return;
      case 'recreate':
        // Apache would replay finished retries from its hidden retry topic
        if (step.cleanOffset && group.hasRetriedOverGrpc) return;
        await remoting.ask('DELETE_SUBSCRIPTIONGROUP', { groupName: group.name, cleanOffset: step.cleanOffset });
        if (step.cleanOffset) group.finished = 0;
        return await this.#configure(group, 1, 'standard');
      case 'connections': {
        const found = await remoting.json('GET_CONSUMER_CONNECTION_LIST', { consumerGroup: group.name });
        const clients = found.connectionSet?.map(({ clientId }) => clientId);
        const { consumeType, messageModel, subscriptionTable } = found;
        return this.note('online', {
          clients,
          consumeType,
          messageModel,
          filter: subscriptionTable?.[topic].subString,
        });
      }
      case 'lock':
        for (const name of ['LOCK_BATCH_MQ', 'UNLOCK_BATCH_MQ'] as const)
          for (const client of ['two', 'one', 'two'])
            this.note(name, await remoting.lock(name, group.name, topic, client));
    }
  }

  /** Each field has its own key, so that a difference names it. Protobuf may omit a 0. */
  note(what: string, value: unknown): void {
    if (typeof value === 'object' && value !== null) {
      for (const [name, field] of Object.entries(value))
        if (name !== 'nanos' || field !== 0) this.note(`${what}.${name}`, field);
    } else if (value !== undefined) {
      const key = `${this.#step}: ${what}`;
      this.transcript[key] = [...(this.transcript[key] ?? []), `${value}`.replaceAll(this.#broker.prefix, '')];
    }
  }

  async next(topic: string): Promise<Pulled | undefined> {
    const [message] = await this.remoting.pull('TOOLS_CONSUMER', topic, this.#seen.get(topic) ?? 0);
    if (message !== undefined) this.#seen.set(topic, message.offset + 1);
    return message;
  }

  close(): void {
    this.remoting?.wire.close();
    for (const { grpc } of this.#groups) grpc?.close();
  }

  async #connect(): Promise<void> {
    this.remoting = await RemotingClient.connect(this.#broker.remotingPort());
    for (const group of this.#groups)
      group.grpc = new GrpcClient(this.#broker.port(), this.remoting.brokerName, this.topic, group.name);
  }

  async #interrupt(): Promise<void> {
    await this.#broker.interrupt();
    this.close();
    await this.#connect();
    for (const group of this.#groups) {
      await this.#progress(group);
      this.note('settings', await group.grpc.subscribe());
    }
  }

  async #send(id: string, step: Send): Promise<void> {
    const { tag, keys, messageGroup, isDelayed } = step;
    const system = {
      UNIQ_KEY: id,
      TAGS: tag,
      KEYS: keys.join(' '),
      __SHARDINGKEY: messageGroup,
      DELAY: isDelayed && 1,
    };
    const status =
      step.via === 'grpc'
        ? await this.#groups[0].grpc.send(id, step)
        : await this.remoting.send(this.topic, id, { ...system, ...step.properties });
    if (status !== 'OK' && status !== 0) throw new Error(`${this.#step} was answered with ${status}`);
    this.sent.push(id);
    await eventually(() => this.next(this.topic));
  }

  async #filter(at: number, via: Via, filter: typeof FILTERS.all): Promise<void> {
    // every filter matches this message, so it marks the end
    await this.#send(`M${at}`, { do: 'send', via, tag: 'old', keys: [], properties: {} });
    const messages =
      via === 'grpc'
        ? await this.#readAsNewGroup(at, this.topic, (all) => `${all.at(-1)?.body}` === `M${at}`, filter)
        : await this.remoting.pull('TOOLS_CONSUMER', this.topic, 0, filter);
    for (const { body } of messages) this.note('matches', `${body}`);
    if (via === 'remoting') await this.#filteredLag(`${this.#broker.prefix}filtered${at}`);
  }

  /** Both brokers count the messages that a group's filter will skip. */
  async #filteredLag(groupName: string): Promise<void> {
    const subscriptionDataSet = [{ topic: this.topic, subString: 'none', tagsSet: ['none'], expressionType: 'TAG' }];
    const consumer = { groupName, consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING', subscriptionDataSet };
    await this.remoting.ask('HEART_BEAT', {}, { clientID: groupName, consumerDataSet: [consumer] });
    this.note('lag with a filter', await this.remoting.lag(groupName, this.topic));
  }

  async #readAsNewGroup(at: number, topic: string, isComplete: (messages) => boolean, filter = FILTERS.all) {
    const groupName = `${this.#broker.prefix}reader${at}`;
    await this.remoting.ask('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName });
    const client = new GrpcClient(this.#broker.port(), this.remoting.brokerName, topic, groupName);
    const messages = [];
    try {
      await client.subscribe();
      return await eventually(async () => {
        messages.push(...(await client.receive(filter)));
        return messages;
      }, isComplete);
    } finally {
      client.close();
    }
  }

  async #configure(group: GroupPlayer, retries: number, policy: string): Promise<void> {
    const config = {
      consumeMessageOrderly: group.isOrdered,
      retryMaxTimes: retries,
      groupRetryPolicy: POLICIES[policy],
    };
    await this.remoting.ask('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: group.name, ...config });
    group.retries = retries;
    const stored = await this.remoting.json('GET_SUBSCRIPTIONGROUP_CONFIG', { group: group.name });
    for (const name of [...Object.keys(config), 'retryQueueNums']) this.note(name, stored[name]);
    this.note('settings', await group.grpc.subscribe());
  }

  async #progress({ name, finished }: GroupPlayer): Promise<void> {
    const lag = () => this.remoting.lag(name, this.topic);
    // Apache commits the offsets of gRPC consumers in the background
    if (this.#broker.isOriginal) await eventually(async () => (await lag()) === this.sent.length - finished);
    this.note('lag', await lag());
    if (finished === 0) return;
    const { groupList } = await this.remoting.json('QUERY_TOPIC_CONSUME_BY_WHO', { topic: this.topic });
    this.note('is listed', groupList.includes(name));
  }
}

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { TRACED_CONFLUENT } from '../../../clients/kafka-clients/clients.ts';
import type { Program } from '../../../clients/kafka-clients/program.ts';
import { numbered } from '../../../support/bridge-site.ts';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import { inTime, until } from '../../../support/wait.ts';
import { Deliveries, type TraceEvent } from './deliveries.ts';
import { type Feature, SHARDS, type Stage } from './feature.ts';

const GROUP = 'visitors';
const TOPIC = 'visits';
const MEMBERS = 2;
const RECORDS_PER_SEND = 20;
const PAUSE_MS = 250;

interface GroupJson {
  readonly members: number;
  readonly protocol: string;
  readonly positions: readonly { readonly offset: number }[];
}

/** Two librdkafka consumers with `group.protocol=consumer` read a topic throughout, and must get each record once. */
export class ConsumerGroup implements Feature {
  readonly #programs: Program[] = [];
  readonly #members: Program[] = [];
  readonly #deliveries: Deliveries[] = [];
  #acknowledged = 0;
  #isProducing = true;
  #isConsuming = true;
  #producing: Promise<void> | undefined;
  #consuming: Promise<unknown> | undefined;
  #failure: unknown;

  async begin(nodes: ClusterNodes): Promise<void> {
    await nodes.admin(1, 'POST', 'topics', { name: TOPIC, settings: { shards: SHARDS } });
    while (this.#members.length < MEMBERS) this.#members.push(this.#start(nodes));
    for (const member of this.#members) await member.do('join', { group: GROUP, topic: TOPIC, protocol: 'consumer' });
    const fail = (error: unknown): void => {
      this.#failure ??= error;
    };
    this.#consuming = Promise.all(this.#members.map((member) => this.#consume(member).catch(fail)));
    await until(`${MEMBERS} members`, async () => (await describeGroup(nodes, 1)).members === MEMBERS);
    this.#producing = this.#produce(this.#start(nodes)).catch(fail);
  }

  async check(stage: Stage): Promise<void> {
    await this.#untilCommitted(stage, this.#acknowledged + 1);
  }

  async finish(stage: Stage): Promise<string> {
    this.#isProducing = false;
    await inTime('the last acknowledgements', Promise.resolve(this.#producing));
    await this.#untilCommitted(stage, this.#acknowledged);
    this.#isConsuming = false;
    await this.#consuming;
    assert.deepEqual(this.#received.toSorted(), numbered(this.#acknowledged).sort());
    return `the KIP-848 group read and committed ${this.#acknowledged} records`;
  }

  async close(): Promise<void> {
    this.#isProducing = false;
    this.#isConsuming = false;
    await Promise.all(this.#programs.map((program) => program.end()));
  }

  get #received(): string[] {
    return this.#deliveries.flatMap(({ values }) => values);
  }

  #start(nodes: ClusterNodes): Program {
    const program = TRACED_CONFLUENT.start(nodes.ids.map((id) => `127.0.0.1:${nodes.portsOf(id).kafka}`).join());
    this.#programs.push(program);
    return program;
  }

  async #consume(member: Program): Promise<void> {
    const deliveries = new Deliveries();
    this.#deliveries.push(deliveries);
    while (this.#isConsuming) {
      // the format of with_traced_confluent.py
      const events = (await member.do('read', { count: 1000, ms: 500 })) as TraceEvent[];
      for (const event of events) deliveries.add(event);
    }
  }

  async #produce(producer: Program): Promise<void> {
    while (this.#isProducing) {
      const values = numbered(RECORDS_PER_SEND, this.#acknowledged);
      await producer.do('produce', { topic: TOPIC, values, codec: 'none', idempotent: true });
      this.#acknowledged += values.length;
      await sleep(PAUSE_MS);
    }
  }

  async #untilCommitted({ nodes, asked }: Stage, count: number): Promise<void> {
    await until(`the group to commit ${count} records`, async () => {
      if (this.#failure !== undefined) return true;
      const group = await describeGroup(nodes, asked);
      const committed = group.positions.reduce((sum, { offset }) => sum + offset, 0);
      // only groups of the consumer protocol have this assignor
      const isIntact = group.members === MEMBERS && group.protocol === 'uniform';
      return (isIntact && committed >= count && this.#received.length >= count) || JSON.stringify(group);
    });
    if (this.#failure !== undefined) throw this.#failure;
    const traces = this.#deliveries.map(({ trace }) => trace.join('\n')).join('\n\n');
    assert.equal(new Set(this.#received).size, this.#received.length, `the group read a record twice:\n${traces}`);
  }
}

async function describeGroup(nodes: ClusterNodes, asked: number): Promise<GroupJson> {
  return JSON.parse(await nodes.admin(asked, 'GET', `groups/${GROUP}`));
}

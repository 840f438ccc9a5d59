import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch } from '@robustmq/core';
import {
  commitOffset,
  committedOffset,
  heartbeat,
  joinGroup,
  leaveGroup,
  type Membership,
  type Shard,
  syncGroup,
} from '../../../test/support/group-wire.ts';
import { Fields } from '../../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { CONCURRENCY, each, fetchAdminPages, type Job, type Steps } from './job.ts';

const RECORD = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.alloc(200) }]);
const API = { metadata: 3, listGroups: 16, deleteTopics: 20, deleteGroups: 42 };
/** Long, because members send no heartbeats between steps. */
const SESSION_MS = 1_800_000;
const COORDINATOR_NOT_READY: ReadonlySet<number> = new Set([14, 15, 16]);
const TOPIC = 'events';

export const topics: Job = {
  what: 'topics of one partition',
  typicalCount: 1000,
  steps: (count, ports) => shardSteps(count, 1, ports),
};

export const partitions: Job = {
  what: 'partitions of one topic',
  typicalCount: 1000,
  steps: (count, ports) => shardSteps(1, count, ports),
};

export const groups: Job = {
  what: 'Kafka groups of one member',
  typicalCount: 1000,
  node: { sets: ['brokers.kafka.groupInitialRebalanceDelayMs=0'] },
  steps: (count, ports) => groupSteps(count, 1, ports),
};

export const members: Job = {
  what: 'members of one Kafka group, with a partition each',
  typicalCount: 200,
  node: { sets: ['brokers.kafka.groupInitialRebalanceDelayMs=3s'] },
  steps: (count, ports) => groupSteps(1, count, ports),
};

function shardSteps(count: number, shards: number, ports: () => Ports): Steps {
  const nameOf = (at: number): string => `shop.orders.${100_000 + (at % count)}`;
  const read = () =>
    runOnConnections(ports(), count * shards, async (wire, at) => {
      const { error, records } = await wire.fetch(nameOf(at), at % shards, 0, 1_000_000);
      assert.deepEqual([error, records.length], [0, RECORD.length]);
    });
  return {
    make: () =>
      runOnConnections(ports(), count, async (wire, at) => assert.equal(await wire.createTopic(nameOf(at), shards), 0)),
    write: () =>
      runOnConnections(ports(), count * shards, async (wire, at) => {
        assert.equal((await wire.produce(nameOf(at), at % shards, RECORD)).error, 0);
      }),
    read,
    async list() {
      await runOnConnections(ports(), 1, (wire) => wire.request(API.metadata, 1, new Fields().int32(-1)));
      await fetchAdminPages(ports(), '/api/v1/topics', `/api/v1/topics/${nameOf(0)}`);
    },
    restart: read,
    delete: () =>
      runOnConnections(ports(), count, (wire, at) =>
        remove(wire, API.deleteTopics, new Fields().int32(1).string(nameOf(at)).int32(30_000)),
      ),
  };
}

function groupSteps(count: number, size: number, ports: () => Ports): Steps {
  const joined: Membership[] = [];
  const shardOf = (at: number): Shard => ({ topic: TOPIC, partition: at % size });
  const groupOf = (at: number): string => `service-${at % count}`;
  const eachMember = (work: (wire: KafkaWire, member: Membership, at: number) => Promise<number>) =>
    runOnConnections(ports(), count * size, async (wire, at) => {
      assert.equal(
        await retryUntilCoordinatorReady(() => work(wire, joined[at] ?? assert.fail('has not joined'), at)),
        0,
      );
    });
  const read = () =>
    eachMember(async (wire, member, at) => {
      const { error, offset } = await committedOffset(wire, member.group, shardOf(at));
      if (error === 0) assert.equal(offset, 1);
      return error || heartbeat(wire, member);
    });
  const join = async (wire: KafkaWire, at: number): Promise<void> => {
    const group = groupOf(at);
    for (let memberId = ''; ;) {
      const answer = await joinGroup(wire, { group, memberId }, [TOPIC], SESSION_MS);
      if (COORDINATOR_NOT_READY.has(answer.error)) await sleep(100);
      memberId = answer.memberId || memberId;
      if (answer.error !== 0) continue;
      const member = { group, memberId, generation: answer.generation };
      joined[at] = member;
      const shares = new Map(answer.members.map((id, index) => [id, [shardOf(index)]]));
      if ((await syncGroup(wire, member, shares)).error === 0) return;
    }
  };
  return {
    async make() {
      await runOnConnections(ports(), 1, (wire) => wire.createTopic(TOPIC, size));
      // members of a group wait for each other, so all must join concurrently
      await runOnConnections(ports(), count * size, join, Math.max(size, CONCURRENCY));
    },
    write: () => eachMember((wire, member, at) => commitOffset(wire, member, shardOf(at), 1)),
    read,
    async list() {
      await runOnConnections(ports(), 1, (wire) => wire.request(API.listGroups, 1, new Fields()));
      await fetchAdminPages(ports(), '/api/v1/groups', `/api/v1/groups/${groupOf(0)}`);
    },
    restart: read,
    async delete() {
      await eachMember(leaveGroup);
      await runOnConnections(ports(), count, (wire, at) =>
        remove(wire, API.deleteGroups, new Fields().int32(1).string(groupOf(at))),
      );
    },
  };
}

export async function runOnConnections(
  { kafka }: Ports,
  count: number,
  work: (wire: KafkaWire, at: number) => Promise<unknown>,
  lanes: number = CONCURRENCY,
): Promise<void> {
  const wires: KafkaWire[] = [];
  await each(lanes, async () => wires.push(await KafkaWire.open(kafka)));
  await each(count, (at, lane) => work(wires[lane] ?? assert.fail('no connection'), at), lanes);
  for (const wire of wires) wire.close();
}

/** Deletes one topic or one group. Both responses have the same layout. */
async function remove(wire: KafkaWire, api: number, body: Fields): Promise<void> {
  const reply = await wire.request(api, 1, body);
  reply.takeInt32(); // throttle
  const [[, error] = []] = reply.takeArray(() => [reply.takeString(), reply.takeInt16()]);
  assert.equal(error, 0);
}

export async function retryUntilCoordinatorReady(call: () => Promise<number>): Promise<number> {
  for (; ; await sleep(100)) {
    const error = await call();
    if (!COORDINATOR_NOT_READY.has(error)) return error;
  }
}

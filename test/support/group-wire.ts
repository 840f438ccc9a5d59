import { Fields } from './kafka-fields.ts';
import { type KafkaWire, takePartition } from './kafka-wire.ts';

/**
 * A topic partition, as used by the consumer group requests in this file. The requests use non-flexible protocol
 * versions.
 */

export interface Shard {
  readonly topic: string;
  readonly partition: number;
}

/** A member as the coordinator knows it in one generation. */
export interface Membership {
  readonly group: string;
  readonly generation: number;
  readonly memberId: string;
}

export interface Joined {
  readonly error: number;
  readonly generation: number;
  readonly leader: string;
  readonly memberId: string;
  /** Sent only to the leader. */
  readonly members: readonly string[];
}

const PROTOCOL = 'by-turns';

export async function joinGroup(
  wire: KafkaWire,
  { group, memberId }: Pick<Membership, 'group' | 'memberId'>,
  topics: readonly string[],
  sessionTimeoutMs: number,
): Promise<Joined> {
  const subscription = new Fields().int16(0).int32(topics.length);
  for (const topic of topics) subscription.string(topic);
  subscription.int32(-1); // no user data
  const body = new Fields().string(group).int32(sessionTimeoutMs).int32(10_000).string(memberId).string('consumer');
  body.int32(1).string(PROTOCOL).bytes(subscription.toBuffer());
  const reply = await wire.request(11, 4, body);
  reply.takeInt32(); // throttle
  const error = reply.takeInt16();
  const generation = reply.takeInt32();
  reply.takeString(); // protocol
  const leader = reply.takeString() ?? '';
  const own = reply.takeString() ?? '';
  const members = reply.takeArray(() => {
    const id = reply.takeString() ?? '';
    reply.takeBytes();
    return id;
  });
  return { error, generation, leader, memberId: own, members };
}

/** @param shares assignments by member ID; only the leader sends any */
export async function syncGroup(
  wire: KafkaWire,
  member: Membership,
  shares: ReadonlyMap<string, readonly Shard[]>,
): Promise<{ readonly error: number; readonly shards: readonly Shard[] }> {
  const body = writeMember(member).int32(shares.size);
  for (const [id, shards] of shares) body.string(id).bytes(encodeAssignment(shards));
  const reply = await wire.request(14, 1, body);
  reply.takeInt32(); // throttle
  const error = reply.takeInt16();
  const assignment = reply.takeBytes();
  return { error, shards: assignment.length === 0 ? [] : decodeAssignment(assignment) };
}

export async function heartbeat(wire: KafkaWire, member: Membership): Promise<number> {
  const reply = await wire.request(12, 1, writeMember(member));
  reply.takeInt32(); // throttle
  return reply.takeInt16();
}

export async function leaveGroup(wire: KafkaWire, { group, memberId }: Membership): Promise<number> {
  const reply = await wire.request(13, 1, new Fields().string(group).string(memberId));
  reply.takeInt32(); // throttle
  return reply.takeInt16();
}

export async function commitOffset(
  wire: KafkaWire,
  member: Membership,
  { topic, partition }: Shard,
  offset: number,
): Promise<number> {
  const body = writeMember(member).int64(-1).int32(1).string(topic).int32(1);
  const reply = await wire.request(8, 2, body.int32(partition).int64(offset).string(null));
  return takePartition(reply, () => reply.takeInt16());
}

/** The group's committed offset, or -1 if there is none. */
export async function committedOffset(
  wire: KafkaWire,
  group: string,
  { topic, partition }: Shard,
): Promise<{ readonly error: number; readonly offset: number }> {
  const reply = await wire.request(9, 1, new Fields().string(group).int32(1).string(topic).int32(1).int32(partition));
  return takePartition(reply, () => {
    const offset = reply.takeInt64();
    reply.takeString(); // metadata
    return { offset, error: reply.takeInt16() };
  });
}

function writeMember({ group, generation, memberId }: Membership): Fields {
  return new Fields().string(group).int32(generation).string(memberId);
}

function encodeAssignment(shards: readonly Shard[]): Buffer {
  const fields = new Fields().int16(0).int32(shards.length);
  for (const { topic, partition } of shards) fields.string(topic).int32(1).int32(partition);
  return fields.int32(-1).toBuffer(); // no user data
}

function decodeAssignment(bytes: Buffer): Shard[] {
  const fields = new Fields(bytes);
  fields.takeInt16(); // version
  const topics = fields.takeArray(() => {
    const topic = fields.takeString() ?? '';
    return fields.takeArray(() => ({ topic, partition: fields.takeInt32() }));
  });
  return topics.flat();
}

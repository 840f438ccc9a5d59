/**
 * Keys and values of `__consumer_offsets`. Each begins with its version as an int16. Values have version 3, the last
 * one without tagged fields, which both old and new monitors decode.
 */
import type { CommittedOffset, StoredHead, StoredMember } from '../groups/records.ts';
import { Writer } from '../wire/writer.ts';

/** OffsetCommitKey: group, topic, partition */
export function offsetKey(group: string, topic: string, partition: number): Uint8Array {
  return versioned(1, (writer) => {
    writer.string(group, false);
    writer.string(topic, false);
    writer.int32(partition);
  });
}

/** OffsetCommitValue: offset, leader epoch (3), metadata, commit time, expiry time (only version 1 has one) */
export function offsetValue({ offset, leaderEpoch, metadata, at, expiresAt }: CommittedOffset): Uint8Array {
  return versioned(expiresAt === undefined ? 3 : 1, (writer) => {
    writer.int64(offset);
    if (expiresAt === undefined) writer.int32(leaderEpoch);
    writer.string(metadata, false);
    writer.int64(at);
    if (expiresAt !== undefined) writer.int64(Math.min(expiresAt, Number.MAX_SAFE_INTEGER));
  });
}

/** GroupMetadataKey: group */
export function groupKey(group: string): Uint8Array {
  return versioned(2, (writer) => writer.string(group, false));
}

/**
 * GroupMetadataValue: protocol type, generation, protocol, leader, time of this state, [member]
 *
 * Each member: id, instance id, client id, host, rebalance timeout, session timeout, subscription, assignment
 */
export function groupValue(
  head: StoredHead,
  members: readonly (readonly [id: string, member: StoredMember])[],
  timestamp: number,
): Uint8Array {
  return versioned(3, (writer) => {
    writer.string(head.protocolType, false);
    writer.int32(head.generation);
    writer.string(head.protocol, false);
    writer.string(head.leader, false);
    writer.int64(timestamp);
    writer.arrayLength(members.length, false);
    for (const [id, member] of members) {
      writer.string(id, false);
      writer.string(member.instanceId, false);
      writer.string(member.clientId, false);
      writer.string(`/${member.clientHost}`, false); // as Java prints an address
      writer.int32(member.rebalanceTimeoutMs);
      writer.int32(member.sessionTimeoutMs);
      writer.bytes(Buffer.from(member.metadata, 'base64'), false);
      writer.bytes(Buffer.from(member.assignment, 'base64'), false);
    }
  });
}

function versioned(version: number, write: (writer: Writer) => void): Uint8Array {
  const writer = new Writer();
  writer.int16(version);
  write(writer);
  return Buffer.concat(writer.finish());
}

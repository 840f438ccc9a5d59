/**
 * A checkpoint of an open segment, stored by its engine: the shard state and the segment's statistics up to an offset.
 * Recovery continues from there instead of reading the whole segment.
 *
 *     magic "RC", version u8, crc32c u32 of the rest, length u32 of the JSON, JSON (segment, offset, stats), state
 */
import { crc32c } from '@node-rs/crc32';
import { SegmentStats } from '../../chain/chain.ts';
import { MAX_STATE_BYTES, type SegmentCheckpoint } from '../../engine.ts';
import { ShardState } from '../state/shard-state.ts';

const VERSION = 1;
const HEAD_BYTES = 11;

/** The shard state and segment statistics up to offset `at`. */
export interface CheckpointState {
  readonly at: number;
  readonly state: ShardState;
  readonly stats: SegmentStats;
}

/** @returns `undefined` if the checkpoint is larger than an engine accepts */
export function encodeSegmentCheckpoint(
  id: string,
  checkpoint: CheckpointState,
  now: number,
): SegmentCheckpoint | undefined {
  const { at, stats } = checkpoint;
  const facts = Buffer.from(JSON.stringify({ id, at, batches: stats.batches, ...stats.fields() }));
  const encoded = checkpoint.state.encode(now);
  const state = Buffer.allocUnsafe(HEAD_BYTES + facts.length + encoded.length);
  if (state.length > MAX_STATE_BYTES) return undefined;
  state.set([0x52, 0x43, VERSION]);
  state.writeUInt32BE(facts.length, 7);
  state.set(facts, HEAD_BYTES);
  state.set(encoded, HEAD_BYTES + facts.length);
  state.writeUInt32BE(crc32c(state.subarray(7)), 3);
  return { at, state };
}

/**
 * Returns `undefined` if the checkpoint is damaged, belongs to another segment or offset, or has a later version. The
 * state can then be rebuilt from the segment.
 */
export function decodeSegmentCheckpoint(id: string, { at, state }: SegmentCheckpoint): CheckpointState | undefined {
  const bytes = Buffer.from(state.buffer, state.byteOffset, state.byteLength);
  if (bytes.length < HEAD_BYTES || bytes[0] !== 0x52 || bytes[1] !== 0x43 || bytes[2] !== VERSION) return undefined;
  if (bytes.readUInt32BE(3) !== crc32c(bytes.subarray(7))) return undefined;
  const end = HEAD_BYTES + bytes.readUInt32BE(7);
  const facts = JSON.parse(bytes.toString('utf8', HEAD_BYTES, end));
  if (facts.id !== id || facts.at !== at) return undefined;
  return { at, state: ShardState.decode(bytes.subarray(end), id), stats: SegmentStats.from(facts) };
}

import type { Shard } from '@robustmq/core';
import { knownRetainedFrom, logStartIfOpening } from '@robustmq/core/internal/shard';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { byPartition, isFailure, shardFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { unfiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { listOffsetsSchema } from '../schema/list-offsets.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { confirmedOffsets, type OffsetsOf } from './confirmed-offsets.ts';
import { MIRROR_CLIENT_ID } from './for-mirror.ts';
import { checkLeaderEpoch } from './leader-epoch.ts';
import { openUnlessLate } from './open-unless-late.ts';
import { reportedEnd } from './reported-end.ts';

type Request = RequestOf<typeof listOffsetsSchema>;
type Partition = Request['topics'][number]['partitions'][number];

/** Special timestamps that select a position in the log. */
const LATEST = -1;
const EARLIEST = -2;
const MAX_TIMESTAMP = -3;
/** The earliest offset outside a remote tier. Clients see one log, wherever its segments are stored. */
const EARLIEST_LOCAL = -4;
/** The last offset in a remote tier. It is never found, because no remote tier is exposed to clients. */
const LATEST_TIERED = -5;
/** The first API version that supports each special timestamp. */
const MIN_VERSION_BY_TIMESTAMP: ReadonlyMap<number, number> = new Map([
  [LATEST, 0],
  [EARLIEST, 0],
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL, 8],
  [LATEST_TIERED, 9],
]);

interface OffsetResult {
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

const NOT_FOUND: OffsetResult = { offset: -1, timestamp: -1, leaderEpoch: -1 };

export const listOffsets: Api = defineApi(listOffsetsSchema, async (request, context) => {
  const offsetsOf = confirmedOffsets(context);
  const open = openUnlessLate(context);
  const topics = await byPartition(context, request.topics, {
    partitionsOf: ({ partitions }) => partitions,
    find: ({ name }) => unfiltered(readableTopic(context, 'describe', { name, topicId: ZERO_UUID })),
    answer(requested: Partition, found) {
      const target = isFailure(found)
        ? found
        : (checkTimestamp(requested, context) ?? shardFor(context, found, requested.partitionIndex, 'read'));
      return partitionResult(
        requested,
        isFailure(target)
          ? target
          : open(target).then(
              () => find(target, requested, request.isolationLevel, offsetsOf, context),
              (error: unknown) => findUnopened(target, requested, context) ?? Promise.reject(error),
            ),
        context,
      );
    },
    respond: ({ name }, partitions) => ({ name, partitions }),
  });
  return { topics };
});

function checkTimestamp({ timestamp }: Partition, { version }: RequestContext): KafkaFailure | undefined {
  if (timestamp >= 0 || version >= (MIN_VERSION_BY_TIMESTAMP.get(timestamp) ?? Number.POSITIVE_INFINITY))
    return undefined;
  return failure('UNSUPPORTED_VERSION', `timestamp ${timestamp} is not supported in version ${version}`);
}

async function partitionResult(
  requested: Partition,
  found: KafkaFailure | Promise<OffsetResult | KafkaFailure>,
  context: RequestContext,
) {
  let result: OffsetResult | KafkaFailure;
  try {
    result = await found;
  } catch (error) {
    result = failureOf(error, context.logger);
  }
  const { partitionIndex } = requested;
  if (!isFailure(result)) {
    // Version 0 returns a list. Kafka 4 dropped it, but lag monitors such as Burrow still send it.
    const oldStyleOffsets = result.offset >= 0 && requested.maxNumOffsets > 0 ? [result.offset] : [];
    return { partitionIndex, errorCode: ERRORS.NONE, oldStyleOffsets, ...result };
  }
  context.services.metrics.error(result.code);
  return { partitionIndex, errorCode: result.code, oldStyleOffsets: [], ...NOT_FOUND };
}

async function find(
  shard: Shard,
  requested: Partition,
  isolationLevel: number,
  offsetsOf: OffsetsOf,
  context: RequestContext,
): Promise<OffsetResult | KafkaFailure> {
  // a stale log start offset is harmless
  const offsets = await (requested.timestamp === EARLIEST ? shard.offsets() : offsetsOf(shard));
  const stale = checkLeaderEpoch(requested.currentLeaderEpoch, shard, offsets);
  if (stale !== undefined) return stale;
  const end = isolationLevel === 1 ? offsets.lastStable : offsets.committed;
  switch (requested.timestamp) {
    case LATEST: {
      // a mirror passes the gap, and would take a lower end for a truncation
      const offset = context.clientId === MIRROR_CLIENT_ID ? end : Math.min(end, reportedEnd(shard.topic, offsets));
      return { offset, timestamp: -1, leaderEpoch: offsets.epoch };
    }
    case EARLIEST:
    case EARLIEST_LOCAL:
      return earliest(shard, offsets.logStart, context);
    case MAX_TIMESTAMP:
      return findMaxTimestamp(shard, end);
    case LATEST_TIERED:
      return NOT_FOUND;
    default:
      return atOrAfter(shard, requested.timestamp, end);
  }
}

/**
 * Only the start of the log is known without the store. Clients such as kafkajs read no partition until they have an
 * offset for each.
 */
function findUnopened(shard: Shard, { timestamp }: Partition, context: RequestContext): OffsetResult | undefined {
  const offset = timestamp === EARLIEST && context.instances.isMixed ? logStartIfOpening(shard) : undefined;
  return offset === undefined ? undefined : earliest(shard, offset, context);
}

/** For a mirror, see `hideExpired`. */
function earliest(shard: Shard, logStart: number, { clientId }: RequestContext): OffsetResult {
  const offset = clientId === MIRROR_CLIENT_ID ? Math.max(logStart, knownRetainedFrom(shard)) : logStart;
  return { offset, timestamp: -1, leaderEpoch: -1 };
}

async function atOrAfter(shard: Shard, timestamp: number, end: number): Promise<OffsetResult> {
  const found = await shard.offsetForTimestamp(timestamp);
  return found === undefined || found.offset >= end ? NOT_FOUND : { ...found, leaderEpoch: -1 };
}

/**
 * Finds the record with the largest timestamp by searching for the largest timestamp that still has a record at or
 * after it.
 */
async function findMaxTimestamp(shard: Shard, end: number): Promise<OffsetResult> {
  let best = await atOrAfter(shard, 0, end);
  if (best === NOT_FOUND) return NOT_FOUND;
  let above = Number.MAX_SAFE_INTEGER;
  // Exponential search from a known timestamp, because timestamps are usually close together and far below 2^53.
  for (let step = 1; best.timestamp < above - 1;) {
    const probe = Math.min(best.timestamp + step, best.timestamp + Math.ceil((above - best.timestamp) / 2));
    const found = await atOrAfter(shard, probe, end);
    if (found === NOT_FOUND) {
      above = probe;
      step = 1;
    } else {
      best = found;
      step *= 2;
    }
  }
  return best;
}

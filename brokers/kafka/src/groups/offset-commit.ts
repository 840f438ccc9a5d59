import type { Operation } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { byName, isFailure } from '../api/partition.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import { isFiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { offsetCommitSchema } from '../schema/offset-commit.ts';
import type { RequestOf, ResponseOf } from '../schema/table.ts';
import type { txnOffsetCommitSchema } from '../schema/txn-offset-commit.ts';
import { callGroup, groupFor } from './call-group.ts';
import type { CommitCommand } from './commands.ts';
import { isReleasedOrRejected, offsetsAfterDeadLetter } from './give-back.ts';

export type Committer = Omit<CommitCommand, 'type' | 'offsets' | 'to'>;
/** The shape shared by OffsetCommit and TxnOffsetCommit. */
type Topics = RequestOf<typeof txnOffsetCommitSchema>['topics'];
type Offset = CommitCommand['offsets'][number];

/** The approximate record bytes per step. Larger commits are split, because a step runs without yielding. */
const STEP_BYTES = 32 * 1024;
/** The size of an offset record, excluding client-supplied strings. */
const RECORD_BYTES = 200;

export const offsetCommit: Api = defineApi(offsetCommitSchema, (request, context) => {
  const group = groupFor(context, 'read', request.groupId);
  const {
    generationIdOrMemberEpoch: generation,
    memberId,
    groupInstanceId: instanceId,
    retentionTimeMs: retentionMs,
  } = request;
  const committer = isFailure(group)
    ? group.error
    : {
        group: group.id,
        user: generation < 0 && isOperator(request.groupId, context) ? undefined : group.user,
        generation,
        memberId,
        instanceId,
        retentionMs,
        supportsMemberEpochs: context.version >= 9,
      };
  return commitOffsets(request.topics, committer, context, true);
});

/**
 * Commits the offsets and builds the response. If `committer` is an error, that error is returned for every partition.
 */
export async function commitOffsets(
  named: Topics,
  committer: Committer | ErrorName,
  context: RequestContext,
  mayReleaseOrReject = false,
): Promise<Pick<ResponseOf<typeof offsetCommitSchema>, 'topics'>> {
  const found = named.map(({ name, partitions }) => {
    const topic = typeof committer === 'string' ? committer : readableTopic(context, 'read', byName(name));
    return partitions.map((requested) => {
      if (typeof topic === 'string') return topic;
      if (isFailure(topic)) return topic.error;
      const { partitionIndex: partition, committedOffset: offset, committedLeaderEpoch: leaderEpoch } = requested;
      if (partition < 0 || partition >= topic.shards) return 'UNKNOWN_TOPIC_OR_PARTITION';
      const metadata = requested.committedMetadata ?? '';
      const source = isFiltered(topic) ? topic.source : topic;
      return { topicId: topic.id, topic: source.name, partition, offset, leaderEpoch, metadata };
    });
  });
  const offsets = found.flat().filter((one) => typeof one === 'object');
  const errors = typeof committer === 'string' ? [] : await commitAll(committer, offsets, context);
  if (typeof committer !== 'string' && mayReleaseOrReject)
    for (const [at, offset] of offsets.entries())
      if (errors[at] === 'NONE' && isReleasedOrRejected(offset))
        errors[at] = await releaseOrReject(committer, offset, context);
  if (typeof committer !== 'string' && committer.generation < 0 && committer.transaction === undefined)
    auditResets(
      committer.group,
      offsets.filter((_, at) => errors[at] === 'NONE'),
      context,
    );
  let next = 0;
  const topics = named.map(({ name, partitions }, t) => ({
    name,
    partitions: partitions.map(({ partitionIndex }, p) => {
      const one = found[t]?.[p];
      const error = typeof one === 'string' ? one : (errors[next++] ?? 'NONE');
      if (error !== 'NONE') context.services.metrics.error(ERRORS[error]);
      return { partitionIndex, errorCode: ERRORS[error] };
    }),
  }));
  return { topics };
}

/** An operator's reset leaves the group to its owner. */
function isOperator(name: string, { services, principal }: RequestContext): boolean {
  const may = (operation: Operation): boolean =>
    services.authorizer.wouldAllow(principal, operation, { type: 'group', name });
  return may('alter') && may('read');
}

function auditResets(group: string, committed: readonly Offset[], context: RequestContext): void {
  const resets = context.resets.among(group, committed, context.services.clock.monotonic());
  const details = resets.map(({ topic, partition, offset }) => ({ topic, partition, offset }));
  if (details.length > 0) reportChange(context, 'alter', { type: 'group', name: group }, 'OffsetCommit', details);
}

/**
 * Releases or rejects the record at a committed offset (see give-back.ts). Runs after the commit, which has verified
 * that this member may commit for the partition.
 */
async function releaseOrReject(committer: Committer, offset: Offset, context: RequestContext): Promise<ErrorName> {
  try {
    const [error = 'NONE'] = await commitAll(
      committer,
      await offsetsAfterDeadLetter(committer.group, offset, context),
      context,
    );
    return error;
  } catch (error) {
    return coordinatorFailure(error, context).error;
  }
}

async function commitAll(
  committer: Committer,
  offsets: readonly Offset[],
  context: RequestContext,
): Promise<ErrorName[]> {
  const { group } = committer;
  const steps = splitIntoSteps(group, offsets);
  // a split commit is still one request, so later requests on this connection must see all of it
  const release = steps.length > 1 ? context.hold() : undefined;
  const errors: ErrorName[] = [];
  for (const some of steps) {
    if (steps.length > 1) await context.pace.turn();
    const answer = await callGroup<readonly ErrorName[]>(context, group, (to) => ({
      type: 'commit',
      ...committer,
      offsets: some,
      to,
    }));
    errors.push(...(isFailure(answer) ? some.map(() => answer.error) : answer));
  }
  release?.();
  return errors;
}

/** Splits a commit into parts that each fit in one step. */
export function splitIntoSteps(group: string, offsets: readonly Offset[]): readonly (readonly Offset[])[] {
  const steps: Offset[][] = [];
  let bytes = STEP_BYTES;
  for (const offset of offsets) {
    // a character takes at most six bytes, as a JSON escape
    const names = 3 * (group.length + offset.topicId.length) + (offset.topic?.length ?? 0);
    const more = RECORD_BYTES + names + 6 * offset.metadata.length;
    if (bytes + more > STEP_BYTES) {
      steps.push([]);
      bytes = 0;
    }
    steps.at(-1)?.push(offset);
    bytes += more;
  }
  return steps;
}

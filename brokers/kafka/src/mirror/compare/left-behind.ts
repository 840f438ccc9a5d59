/** The state that a source of ours has on the mirrored topics, and that a promotion would lose. */
import { filterMatches } from '@robustmq/broker-common';
import { CatchAllNames } from '@robustmq/broker-common/internal';
import { Pace, type Topic } from '@robustmq/core';
import { errorMessage, holdOn, servicesOf, UNCOPIED_DATA } from '@robustmq/core/internal';
import { ERRORS } from '../../error-codes.ts';
import { checkErrorCode } from '../client/errors.ts';
import type { MirrorContext } from '../context.ts';
import type { Finding } from '../findings.ts';
import type { Source } from '../source.ts';
import { ASSUMED_QUEUE_ID } from '../source-details.ts';
import { listOffsets, type SourceView } from '../source-view.ts';
import { entriesIn } from './log-cursor.ts';
import { logOf, sourceLogOf } from './partition.ts';
import { findTopicState, floorsOf, QUEUES, type StateSearch } from './topic-state.ts';

const SAMPLED_RECORDS = 16;

interface Options extends Pick<MirrorContext, 'clock' | 'signal' | 'storage'> {
  readonly source: Source;
  readonly view: SourceView;
}

/** Never rejects. */
export async function dataLeftBehind(options: Options, topics: readonly Topic[]): Promise<Finding[]> {
  const [check, advice] = ['state', 'name the topics instead of the source'] as const;
  const listed = options.source.notCopied.list();
  const used = UNCOPIED_DATA.filter(({ what }) => listed.includes(what) || listed.includes(`any ${what}`));
  const findings = used.map(async ({ what, topic: internalTopic }): Promise<Finding[]> => {
    try {
      const found = await stateOn(options, internalTopic, topics);
      const unchecked = `release 0.1.1 does not tell whether it has ${what} on these topics, and the mirror could not tell either. They are not copied, so check that before you switch the source off, or give the mirror's user Read on ${internalTopic} before a promotion`;
      if (found === undefined) return [{ check, kind: 'note', isUnchecked: true, message: unchecked }];
      const message = `the source has ${what} that may need it, which are not copied. If you no longer need them, ${advice}`;
      return [...found.keys()].map((topic) => ({ check, kind: 'unknown', topic, message }));
    } catch (error) {
      const message = `the source ${listed.includes(what) ? `has used ${what}, but does not tell whether any are left` : `does not tell whether it has ${what}`} on these topics, and the mirror could not tell either: ${errorMessage(error)}. Give the mirror's user Read on ${internalTopic}, or ${advice}`;
      return [{ check, kind: 'unknown', message }];
    }
  });
  return (await Promise.all(findings)).flat();
}

/** @param starts receives, by topic id, where each empty queue continues */
export async function unfinishedQueues(
  options: Options,
  mirrors: readonly Topic[],
  starts: Map<string, readonly number[]>,
): Promise<Finding[]> {
  const { source, view } = options;
  // a stream has no acknowledgements
  const topics = mirrors.filter((topic) => holdOn(topic) !== undefined && holdOn(topic)?.retention === undefined);
  if (topics.length === 0) return [];
  const routes = topics.flatMap((topic) => view.routesOf(topic));
  const [startOf, endOf] = [
    await listOffsets(source.client, routes, 'start'),
    await listOffsets(source.client, routes, 'end'),
  ];
  let unfinished = 'is not empty';
  const progress = await stateOn(options, QUEUES, topics).catch((error: unknown): undefined => {
    unfinished = `may not be empty (${errorMessage(error)}: give the mirror's user Read on ${QUEUES})`;
  });
  return topics.flatMap((topic): Finding[] => {
    if (holdOn(topic)?.id === ASSUMED_QUEUE_ID && progress?.has(topic.name) === false) return [];
    const [floorOf, own] = [floorsOf(topic, progress), view.routesOf(topic)];
    if (own.every((route) => Math.max(startOf(route), floorOf(route.partition)) >= endOf(route))) {
      starts.set(topic.id, own.map(endOf));
      return [];
    }
    const message = `a queue reads it at the source, ${unfinished}, and may repeat acknowledged messages here. Drain the queue, or stop its consumers and promote it by force`;
    return [{ check: 'positions', kind: 'unknown', topic: topic.name, message }];
  });
}

/** Asks the source. Releases up to 0.1.2 do not answer, so their internal topic is read instead. */
async function stateOn(options: Options, internalTopic: string, mirrors: readonly Topic[]) {
  const { source, view, clock, signal } = options;
  const { client } = source;
  const names = mirrors.map(({ name }) => name);
  const told = await source.notCopied.stateIn(view, internalTopic, names);
  if (told !== undefined) return told;

  const [listed] = (await client.metadata([internalTopic], signal)).topics;
  if (listed === undefined) throw new Error(`it does not describe ${internalTopic}`);
  // an internal topic that was never used has a name that clients may not create
  if (listed.errorCode === ERRORS.UNKNOWN_TOPIC_OR_PARTITION || listed.errorCode === ERRORS.INVALID_TOPIC_EXCEPTION)
    return new Map<string, number[]>();
  // Release 0.1.1 tells nothing even to a user who may describe the cluster, and its documented permissions hide the
  // internal topics. A refusal would stop every promotion, so the answer is undefined, which only warns.
  const isHidden = listed.errorCode === ERRORS.TOPIC_AUTHORIZATION_FAILED && internalTopic !== QUEUES;
  const tellsNothing = !mirrors.some(({ mirror }) => mirror?.details?.isComplete);
  if (isHidden && tellsNothing && (await client.mayDescribeCluster(view.brokers[0] ?? -1))) return undefined;
  checkErrorCode(listed.errorCode, `describe ${internalTopic}`);
  const routes = listed.partitions.map(({ partitionIndex: partition, leaderId: leader, leaderEpoch }) => ({
    topic: internalTopic,
    topicId: listed.topicId,
    partition,
    leader,
    leaderEpoch,
  }));
  const endOf = await listOffsets(client, routes, 'end');
  const shards = routes.map((route) => ({ log: sourceLogOf({ client, signal }, route, true), end: endOf(route) }));
  const topics = mirrors.map((topic) => ({ ...topic, id: view.originOf(topic).topicId }));
  const mayHold = internalTopic === '__sessions' ? await assumedMapping(options, mirrors) : undefined;
  return findTopicState({ internalTopic, shards, topics, mayHold, pace: new Pace(clock), now: clock.wall() });
}

/** An older source does not tell its MQTT mappings. This node's apply, and the newest keys count as MQTT names too. */
async function assumedMapping(options: Options, mirrors: readonly Topic[]): Promise<StateSearch['mayHold']> {
  const { storage, source } = options;
  const names = servicesOf(storage).get(CatchAllNames);
  if (names === undefined) return undefined;
  const keys = new Map(mirrors.map(({ name }) => [name, new Set<string>()]));
  for (const shard of mirrors.flatMap((topic) => storage.shards(topic))) {
    const { logStart, committed: to } = await shard.offsets();
    const log = logOf(shard, { ...options, timeoutMs: source.config.timeoutMs });
    for await (const entries of entriesIn(log, { from: Math.max(logStart, to - SAMPLED_RECORDS), stable: 0, to }))
      for (const { key } of entries) if (key) keys.get(shard.topic.name)?.add(Buffer.from(key).toString());
  }
  return (topic, filter) =>
    names.mayHold(topic, filter) || [...(keys.get(topic.name) ?? [])].some((key) => filterMatches(filter, key));
}

import type { Topic } from '@robustmq/core';
import { UNCOPIED_DATA } from '@robustmq/core/internal/mirror';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { getTopicHold } from '@robustmq/core/internal/settings';
import type { Finding } from '../findings.ts';
import type { Source } from '../source.ts';
import { listOffsets, type SourceView } from '../source-view.ts';
import { floorsOf, QUEUES, type TopicState } from './topic-state.ts';

interface Options {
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
      const message = `the source has ${what} that may need it, which are not copied. If you no longer need them, ${advice}`;
      return [...found.keys()].map((topic) => ({ check, kind: 'unknown', topic, message }));
    } catch (error) {
      const message = `the source ${listed.includes(what) ? `has used ${what}, but does not tell whether any are left` : `does not tell whether it has ${what}`} on these topics (${errorMessage(error)}). To promote without them, ${advice}`;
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
  const topics = mirrors.filter(
    (topic) => getTopicHold(topic) !== undefined && getTopicHold(topic)?.retention === undefined,
  );
  if (topics.length === 0) return [];
  const routes = topics.flatMap((topic) => view.routesOf(topic));
  const [startOf, endOf] = [
    await listOffsets(source.client, routes, 'start'),
    await listOffsets(source.client, routes, 'end'),
  ];
  let unfinished = 'is not empty';
  const progress = await stateOn(options, QUEUES, topics).catch((error: unknown): undefined => {
    unfinished = `may not be empty (${errorMessage(error)})`;
  });
  return topics.flatMap((topic): Finding[] => {
    const [floorOf, own] = [floorsOf(topic, progress), view.routesOf(topic)];
    if (own.every((route) => Math.max(startOf(route), floorOf(route.partition)) >= endOf(route))) {
      starts.set(topic.id, own.map(endOf));
      return [];
    }
    const message = `a queue reads it at the source, ${unfinished}, and may repeat acknowledged messages here. Drain the queue, or stop its consumers and promote it by force`;
    return [{ check: 'positions', kind: 'unknown', topic: topic.name, message }];
  });
}

/** @throws if the source does not tell */
async function stateOn(
  { source, view }: Options,
  internalTopic: string,
  mirrors: readonly Topic[],
): Promise<TopicState> {
  const names = mirrors.map(({ name }) => name);
  const told = await source.notCopied.stateIn(view, internalTopic, names);
  if (told === undefined) throw new Error("let the mirror's user describe the cluster, or upgrade the source");
  return told;
}

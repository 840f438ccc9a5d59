import { answerOf, type Finding, isProblem } from '../findings.ts';
import type { ComparedTopic, Comparison } from '../status.ts';
import type { SourceComparison } from './source-comparison.ts';

const NOTHING: Finding = {
  check: 'topics',
  kind: 'unknown',
  message: 'all topics have been promoted, so nothing is left to compare',
};

/** Sorts the findings by topic, and gives each topic and the whole an answer. */
export function summarize(
  sources: readonly SourceComparison[],
  { mayBeEmpty = false }: { mayBeEmpty?: boolean } = {},
): Comparison {
  const all = sources.flatMap(({ findings }) => findings);
  const topics = sources.flatMap(topicsOf);
  if (!mayBeEmpty && topics.length === 0 && !all.some(isProblem)) all.push(NOTHING);
  return { answer: answerOf(all), findings: all.filter(({ topic }) => topic === undefined), topics };
}

function topicsOf(source: SourceComparison): ComparedTopic[] {
  const byTopic = Map.groupBy(source.findings, ({ topic }) => topic);
  const general = answerOf(byTopic.get(undefined) ?? []);
  return [...new Set([...source.topics, ...byTopic.keys()])].flatMap((topic) => {
    if (topic === undefined) return [];
    const findings = byTopic.get(topic) ?? [];
    const differences = Map.groupBy(
      findings.filter(({ kind }) => kind === 'different'),
      ({ at }) => at?.shard,
    );
    const shards = (source.shards.get(topic) ?? []).map((shard) => {
      const [first] = differences.get(shard.shard) ?? [];
      return {
        ...shard,
        difference: shard.difference ?? (first?.at && { offset: first.at.offset, message: first.message }),
      };
    });
    return { topic, answer: findings.some(isProblem) ? answerOf(findings) : general, findings, shards };
  });
}

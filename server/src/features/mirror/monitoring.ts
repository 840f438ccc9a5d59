/** Metrics and warnings. Each node reports the shards that it owns, and its own connections to the sources. */

import type { MirroredTopicStatus } from '@robustmq/broker-kafka/internal/mirror';
import type { Problem } from '@robustmq/core/internal/runtime';
import type { PrometheusMetrics, Sample } from '../../metrics/prometheus.ts';
import type { MirrorJson, SourceJson } from './mirror-json.ts';

/** The topics that get their own series. The rest share one series with empty labels. */
const MAX_TOPICS = 500;
const MAX_TOPIC_WARNINGS = 20;

export function addMirrorMetrics(metrics: PrometheusMetrics, status: () => MirrorJson): void {
  let topics: readonly MirroredTopicStatus[] = [];
  let sources: readonly SourceJson[] = [];
  metrics.beforeScrape(async () => {
    const now = status();
    sources = now.sources;
    topics = ownTopics(now);
  });
  const series =
    (read: (topic: MirroredTopicStatus) => number | undefined, merge = (a: number, b: number) => a + b) =>
    async (): Promise<Sample[]> => {
      const own = topics.slice(0, MAX_TOPICS).flatMap((one) => {
        const value = read(one);
        return value === undefined ? [] : { value, labels: { source: one.source, topic: one.topic } };
      });
      if (topics.length <= MAX_TOPICS) return own;
      const value = topics.slice(MAX_TOPICS).reduce((all, one) => merge(all, read(one) ?? 0), 0);
      return [...own, { value, labels: { source: '', topic: '' } }];
    };

  metrics.gauges(
    'robust_mirror_lag_records',
    "Offsets that this node's shards of a mirror lack, up to the source's last known end",
    series(({ lagRecords }) => lagRecords),
  );
  metrics.gauges(
    'robust_mirror_lag_seconds',
    "How long the source may have had records that this node's shards of a mirror lack",
    // a missing series would end the alert
    series(({ lagSeconds }) => lagSeconds ?? Number.POSITIVE_INFINITY, Math.max),
  );
  metrics.gauges(
    'robust_mirror_stopped',
    '1 if a mirror has stopped and needs an operator',
    series(({ stop }) => Number(stop !== undefined)),
  );
  metrics.gauges(
    'robust_mirror_settings_not_taken',
    "Settings of the source's topic that its mirror does not have",
    series(({ settingsNotTaken }) => settingsNotTaken.length),
  );
  metrics.gauges('robust_mirror_source_unreachable', '1 if this node cannot reach a source or log in to it', async () =>
    sources.map(({ name, state }) => ({ value: Number(state === 'unreachable'), labels: { source: name } })),
  );
}

export function mirrorWarnings(status: MirrorJson): Problem[] {
  const unreachable = new Set(status.sources.flatMap(({ name, state }) => (state === 'unreachable' ? name : [])));
  const promoted = status.topics.filter(({ state }) => state === 'promoted');
  const ofTopics = [...ownTopics(status), ...promoted].flatMap(({ topic: where, source, stop, error }) => {
    if (stop !== undefined) return { code: 'MIRROR_STOPPED', where, detail: stop.message };
    return error === undefined || unreachable.has(source) ? [] : { code: 'MIRROR_FAILING', where, detail: error };
  });
  const ofSources = status.sources.flatMap((source) =>
    problemsOf(source).map((detail) => ({ code: 'MIRROR_FAILING', where: `sources.${source.name}`, detail })),
  );
  return [...ofSources, ...ofTopics.slice(0, MAX_TOPIC_WARNINGS)];
}

function ownTopics({ topics }: MirrorJson): MirroredTopicStatus[] {
  return topics.filter(({ shards }) => shards.length > 0);
}

/** Names no topic, group or subject, because the reader of a warning may not be allowed to see it. */
function problemsOf({ error, groupsError, skipped, schemas }: SourceJson): string[] {
  return [
    error ?? (groupsError && "the groups' positions cannot be copied"),
    skipped.length > 0 && `matching topics that are not mirrored: ${skipped.length}`,
    schemas?.error,
    schemas?.ambiguousIds.length && `ids that belong to other schemas here: ${schemas.ambiguousIds.length}`,
    schemas?.refused.length && `subjects that are not completely copied: ${schemas.refused.length}`,
    schemas?.state === 'off' &&
      schemas.isFollowed &&
      'schemas are not copied, because the registry is not in import mode',
  ].flatMap((problem) => problem || []);
}

import type { TopicForecast } from '@robustmq/core/internal/archive';
import { DAMAGE_CODES, formatUnit } from '@robustmq/core/internal/cli';
import { table } from '../../../cli/table.ts';
import type { ArchiveJson } from '../archive-routes.ts';

/** What a restore would miss of each topic: the worse of the bound from Meta and the check of the stores. */
export function forecastText({ unlisted = [], shards, check }: ArchiveJson, maxRows: number): string {
  const damaged = new Set(
    shards.flatMap(({ topic, failed }) => (DAMAGE_CODES.some((code) => code === failed?.code) ? topic : [])),
  );
  const bounds = new Map(unlisted.map((one) => [one.topic, one]));
  const checked = new Map(check?.topics.map((one) => [one.topic, one]));
  const topics = [...new Set([...bounds.keys(), ...checked.keys()])].map((topic) => {
    const [bound, found] = [bounds.get(topic), checked.get(topic)];
    const row = (rank: number, text: string) => ({
      rank,
      cells: [topic, bound ? formatUnit('ms', bound.withinMs) : '', text],
    });
    if (found?.missing.length) return row(Number.MAX_VALUE, 'the offsets below');
    if (damaged.has(topic)) return row(Number.MAX_VALUE, 'unknown: a segment cannot be read');
    const ageMs = bound?.ageMs ?? 0;
    const rank = bound ? ageMs / bound.withinMs : 0;
    const age = `the last ${formatUnit('ms', Math.ceil(ageMs / 1000) * 1000)}${rank > 1 ? ' (overdue)' : ''}`;
    if (check && (check.error || !found || found.unknown))
      return row(
        rank,
        `could not tell${found?.unknown ? `: ${found.unknown}` : ''}${ageMs > 0 ? `; known so far: ${age}` : ''}`,
      );
    if (!bound && found?.isBehind) return row(rank, 'the records that no manifest lists yet, even archived ones');
    return row(rank, ageMs > 0 ? age : found?.hidden.length ? 'the offsets below' : 'nothing');
  });
  const limited = (head: string[], rows: (string | number)[][]): string => {
    const more = rows.length > maxRows ? `${maxRows} of ${rows.length} rows are shown; --all shows each.\n` : '';
    return rows.length === 0 ? '' : `\n${table(head, rows.slice(0, maxRows))}${more}`;
  };
  const all = [...checked.values()];
  return [
    limited(
      ['TOPIC', 'WITHIN', 'A RESTORE WOULD MISS'],
      topics.sort((a, b) => b.rank - a.rank).map(({ cells }) => cells),
    ),
    limited(
      ['TOPIC', 'SHARD', 'OFFSETS', 'AFTER A RESTORE'],
      [...all.flatMap(missingRows), ...all.flatMap(hiddenRows)],
    ),
    check?.error ? `Could not tell what a restore would miss now: ${check.error.message}\n` : '',
    check?.checkedAt && all.length > 0
      ? `The stores were checked at ${new Date(check.checkedAt).toISOString()}.\n`
      : '',
  ].join('');
}

function missingRows({ topic, missing }: TopicForecast): (string | number)[][] {
  return missing.map(({ shard, base, end, lostFrom, unsealedIn }) => {
    if (unsealedIn) return [topic, shard, `from ${base}`, `missing: in an open segment in ${unsealedIn}`];
    const cause = lostFrom
      ? `${lostFrom.object} in ${lostFrom.instance} is gone or damaged`
      : 'in no manifest or write-ahead object';
    return [topic, shard, `${base}-${end}`, `missing: ${cause}`];
  });
}

function hiddenRows({ topic, hidden }: TopicForecast): (string | number)[][] {
  return hidden.map(({ shard, from }) => [topic, shard, `from ${from}`, 'hidden: partly archived transactions']);
}

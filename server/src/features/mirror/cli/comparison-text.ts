import type { Answer, ComparedTopic, Comparison, Finding } from '@robustmq/broker-kafka/internal/mirror';
import { printable } from '../../../cli/table.ts';
import type { PromotedJson } from '../mirror-json.ts';

const WORDS: Readonly<Record<Answer | Finding['kind'], string>> = {
  equal: 'equal',
  different: 'different',
  unknown: 'could not check',
  note: 'note',
};
const MAX_LINES_PER_TOPIC = 20;

export function verifiedText({ answer, findings, topics }: Comparison): string {
  const count = (wanted: Answer): number => topics.filter((one) => one.answer === wanted).length;
  const counts = `Topics: ${count('equal')} equal, ${count('different')} different, ${count('unknown')} not checked`;
  const lines = topics.map((one) => topicText(one, WORDS[one.answer] + recordsText(one)));
  return `${lines.join('')}${findings.map(lineOf).join('')}The answer is "${WORDS[answer]}". ${counts}.\n`;
}

export function dryRunText({ answer, findings, topics }: Comparison): string {
  const lines = topics.map((one) => topicText(one, one.answer === 'equal' ? 'ready' : 'not ready'));
  const result = answer === 'equal' ? 'All checks passed' : 'Without --force, a promotion would be refused';
  return `${lines.join('')}${findings.map(lineOf).join('')}${result}. Nothing was promoted.\n`;
}

export function promotedText(promoted: PromotedJson): string {
  const { topics, givenUp = [], unchecked = [], notCopied = [], isImportingSchemas } = promoted;
  return [
    ...topics.map(({ topic }) => `Promoted ${topic}. It accepts writes.\n`),
    givenUp.length > 0 ? 'Given up by force:\n' : '',
    ...givenUp.map((one) => `  ${one.topic === undefined ? '' : `${printable(one.topic)}: `}${lineOf(one)}`),
    ...unchecked.map(({ topic, message }) => `Warning: ${printable(topic ? `${topic}: ${message}` : message)}\n`),
    notCopied.length > 0 ? `Not copied: ${printable(notCopied.join('; '))}\n` : '',
    isImportingSchemas
      ? 'Schemas still follow the source. To register new ones here: robust-server schema mode --set readwrite\n'
      : '',
  ].join('');
}

function recordsText({ shards }: ComparedTopic): string {
  const sum = (field: 'records' | 'compacted' | 'lagRecords'): number =>
    shards.reduce((all, one) => all + one[field], 0);
  if (shards.length === 0) return '';
  return `. Records: ${sum('records')} compared, ${sum('compacted')} compacted on one side, ${sum('lagRecords')} not copied yet`;
}

function topicText({ topic, findings }: ComparedTopic, headline: string): string {
  const sorted = findings.toSorted((a, b) => Number(a.kind === 'note') - Number(b.kind === 'note'));
  const lines = sorted.slice(0, MAX_LINES_PER_TOPIC).map(lineOf);
  if (sorted.length > lines.length) lines.push(`and ${sorted.length - lines.length} more, which --json shows\n`);
  return [`${printable(topic)}: ${headline}\n`, ...lines].join('  ');
}

function lineOf({ check, kind, message }: Finding): string {
  return `${WORDS[kind]} (${check}): ${printable(message)}\n`;
}

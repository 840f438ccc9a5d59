import type { Finding } from '@robustmq/broker-kafka/internal/mirror';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { Outcome } from './schema-copier.ts';

const TOPIC_SUBJECT = /^(?::\.[^:]*:)?(.+)-(?:key|value)$/;

export function subjectsOf(topics: readonly string[]): string[] {
  return topics.flatMap((topic) => [`${topic}-key`, `${topic}-value`]);
}

/** A record may use the id of any subject, so only a subject that is named after another topic does not count. */
export function findingsOf(outcome: Outcome, topics: readonly string[], isWholeSource: boolean): Finding[] {
  const compared = new Set(topics);
  const about = (subject: string, kind: Finding['kind'], what: string): Finding => {
    const topic = TOPIC_SUBJECT.exec(subject)?.[1];
    const finding = { check: 'schemas', kind, subject, message: `subject ${subject} ${what}` } as const;
    if (topic !== undefined && compared.has(topic)) return { ...finding, topic };
    return topic === undefined || isWholeSource ? finding : { ...finding, kind: 'note' };
  };
  const findings = [
    ...[...outcome.refused].map(([subject, why]) => about(subject, 'different', `is not completely copied: ${why}`)),
    ...[...outcome.failed].map(([subject, why]) => about(subject, 'unknown', `was not compared: ${errorMessage(why)}`)),
    ...outcome.otherRules.map((subject) => about(subject, 'note', 'has another compatibility rule here')),
  ];
  if (outcome.error !== undefined)
    findings.push({ check: 'schemas', kind: 'unknown', message: errorMessage(outcome.error) });
  if (outcome.skippedRules > 0) {
    const message = `other subjects whose compatibility rule was not read again: ${outcome.skippedRules}`;
    findings.push({ check: 'schemas', kind: 'note', message });
  }
  return findings;
}

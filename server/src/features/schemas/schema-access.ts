/**
 * Permissions on a subject are derived from the rules for its topic, so there is no second set of rules to maintain.
 */

import { subjectOf, tableSubjectOf } from '@robustmq/broker-common/internal/schemas';
import { type Operation, type Resource, RobustError, type Storage, type Topic, type TopicPolicy } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';
import { globMatches, resolveSettings, SEPARATE_QUEUE_PREFIX } from '@robustmq/core/internal/settings';
import type { FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';

/** @throws NOT_AUTHORIZED */
export function allowSubject(request: FastifyRequest, operation: Operation, subject: string): void {
  allow(request, operation, resourceOf(subject));
}

export function maySee(request: FastifyRequest, subject: string): boolean {
  return mayDo(request, 'describe', resourceOf(subject));
}

/** Returns the subjects that pass `isWanted` and that the client may see. */
export async function visibleAmong(
  request: FastifyRequest,
  subjects: readonly string[],
  pace: Pace,
  isWanted: (subject: string) => boolean,
): Promise<string[]> {
  const areVisible = await pace.map(subjects, (subject) => isWanted(subject) && maySee(request, subject));
  return subjects.filter((_, at) => areVisible[at]);
}

export async function maySeeAny(request: FastifyRequest, subjects: Iterable<string>, pace: Pace): Promise<boolean> {
  for (const subject of subjects) {
    if (maySee(request, subject)) return true;
    await pace.step();
  }
  return false;
}

/** A schema is visible if any subject that contains it is visible. @throws NOT_AUTHORIZED */
export async function allowAnySubject(request: FastifyRequest, subjects: Iterable<string>, pace: Pace): Promise<void> {
  if (await maySeeAny(request, subjects, pace)) return;
  // the error must not reveal the subject names
  throw new RobustError('NOT_AUTHORIZED', `${request.client?.name} may not describe any subject of this schema`, {
    hint: 'Ask an operator for the permission',
  });
}

/**
 * Requires permission to alter each topic that validates its records against one of the subjects, or will once it is
 * created. Otherwise anyone who may write to a topic could first register a schema that accepts anything. The same goes
 * for a table's subject, which adds columns for good.
 * @throws NOT_AUTHORIZED
 */
export async function allowChangeOfTopics(
  request: FastifyRequest,
  storage: Storage,
  subjects: ReadonlySet<string>,
  pace: Pace,
): Promise<void> {
  const allowChange = (name: string): void => {
    const resource = { type: 'topic', name } as const;
    allow(request, mayDo(request, 'alter', resource) ? 'alter' : 'alter-configs', resource);
  };
  const isChecked = (topic: Pick<Topic, 'name' | 'settings' | 'internal'>): boolean =>
    [subjectOf(topic, 'value'), subjectOf(topic, 'key'), tableSubjectOf(topic)].some((one) => subjects.has(one ?? ''));
  await pace.map([...storage.topics()], (topic) => isChecked(topic) && allowChange(topic.name));

  const { policy } = storage;
  if (policy === undefined) return;
  for (const { match, setting } of schemaSettingsOf(policy)) {
    if (!setting.includes('%t')) {
      // the rule's pattern is checked as if it were a topic name, so the client needs a permission on a prefix that all
      // matching topics share
      if (subjects.has(setting)) allowChange(match);
      continue;
    }
    await pace.map(subjects, (subject) => {
      const named = topicNameIn(subject, setting);
      if (named === undefined) return;
      // a rule that does not match the name may match the separate topic of a queue with that name
      const name = globMatches(match, named) ? named : SEPARATE_QUEUE_PREFIX + named;
      if (storage.topic(name) !== undefined) return;
      // an earlier rule may match the name, or this rule may not
      if (isChecked({ name, settings: resolveSettings(name, {}, policy).settings, internal: false })) allowChange(name);
    });
  }
}

/** Each setting that names a subject in the rules and defaults, with the topic pattern it applies to. */
function schemaSettingsOf({ rules, defaults }: TopicPolicy): { match: string; setting: string }[] {
  return [...rules, { match: '*', overrides: defaults }].flatMap(({ match, overrides }) =>
    [overrides.keySchema, overrides.valueSchema, overrides.table?.schema].flatMap((setting) =>
      setting && setting !== 'none' ? { match, setting } : [],
    ),
  );
}

/** The topic name that turns `setting` into `subject` when substituted for each `%t`. */
function topicNameIn(subject: string, setting: string): string | undefined {
  const parts = setting.split('%t');
  const start = setting.indexOf('%t');
  const name = subject.slice(start, start + (subject.length - parts.join('').length) / (parts.length - 1));
  return name !== '' && parts.join(name) === subject ? name : undefined;
}

/**
 * `orders-key` and `orders-value` belong to the topic `orders`; any other subject is treated as a topic of the same
 * name.
 */
function resourceOf(subject: string): Resource {
  return { type: 'topic', name: subject.replace(/(?<=.)-(key|value)$/, '') };
}

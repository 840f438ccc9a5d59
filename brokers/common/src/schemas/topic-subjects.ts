import type { Topic } from '@robustmq/core';

/** The setting value for "no schema". It overrides a schema set by a topic rule or the defaults. */
const NO_SCHEMA = 'none';

/** The subject that the topic's keys or values must match. */
export function subjectOf(
  { name, settings, internal }: Pick<Topic, 'name' | 'settings' | 'internal'>,
  side: 'key' | 'value',
): string | undefined {
  const set = side === 'key' ? settings.keySchema : settings.valueSchema;
  return set === undefined || set === NO_SCHEMA || internal ? undefined : set.replaceAll('%t', name);
}

export function hasSchema(topic: Topic): boolean {
  return subjectOf(topic, 'value') !== undefined || subjectOf(topic, 'key') !== undefined;
}

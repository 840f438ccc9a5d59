import { type Schemas, subjectOf } from '@robustmq/broker-common/internal/schemas';
import type { Finding } from '@robustmq/broker-kafka/internal/mirror';
import type { Topic } from '@robustmq/core';

/** A topic that validates records against a subject without a version would refuse them all. */
export async function missingSubjects(schemas: Schemas, topics: readonly Topic[]): Promise<Finding[]> {
  const catalog = await (await schemas.registry()).catalog();
  return topics.flatMap((topic) =>
    (['key', 'value'] as const).flatMap((side): Finding[] => {
      const subject = subjectOf(topic, side);
      if (subject === undefined || catalog.has(subject)) return [];
      const message = `it would refuse all records, because the subject ${subject} is not here. Set the source's schemaRegistry, or register it`;
      return [{ check: 'schemas', kind: 'different', topic: topic.name, subject, message }];
    }),
  );
}

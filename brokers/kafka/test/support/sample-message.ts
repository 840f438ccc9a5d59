import { fieldOf, inRange } from '../../src/schema/table.ts';
import { ZERO_UUID } from '../../src/wire/uuid.ts';

/** Builds a request from the API's field table, so that new APIs are covered automatically. */
export function sampleMessage(fields, version, topic) {
  const allFields = Object.entries(fields).map(([name, spec]) => [name, fieldOf(spec)]);
  const versionFields = allFields.filter(([, { versions }]) => inRange(version, versions));
  const message = Object.fromEntries(
    versionFields.map(([name, { type }]) => [name, sampleValue(type, version, topic)]),
  );
  // a topic has a name or an id, never both
  return 'name' in message && 'topicId' in message ? { ...message, topicId: ZERO_UUID } : message;
}

function sampleValue(type, version, topic) {
  if (Array.isArray(type)) return [sampleValue(type[0], version, topic)];
  if (typeof type === 'object') return sampleMessage(type, version, topic);
  const values = { string: topic.name, uuid: topic.id, bool: false, bytes: Buffer.alloc(0), records: [] };
  return values[type] ?? 2; // 2 means topic when the field is a resource type
}

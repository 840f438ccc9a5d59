/** The parts that generated messages are made of. */
import rhea from 'rhea';

const { types } = rhea;
const UUID = '550e8400-e29b-41d4-a716-446655440000';

export const FIELDS_10: Readonly<Record<string, object>> = {
  durable: { durable: true },
  priority: { priority: 3 },
  ttl: { ttl: 3_600_000 },
  textIds: { message_id: 'id', correlation_id: 'é' },
  numberId: { message_id: 7 },
  uuid: { correlation_id: rhea.string_to_uuid(UUID) },
  longId: { message_id: 'm'.repeat(300) },
  binaryId: { correlation_id: types.wrap_binary(Buffer.from('bytes')) },
  user: { user_id: Buffer.from('guest') },
  content: { content_type: 'text/plain', content_encoding: 'identity' },
  times: { creation_time: new Date(1_700_000_000_999), absolute_expiry_time: new Date(1000) },
  group: { group_id: 'g', group_sequence: 2, reply_to_group_id: 'h' },
  numbers: { application_properties: { small: -1, large: 2 ** 40, real: 1.5, short: types.wrap_short(-3) } },
  values: { application_properties: { text: 'é', yes: true, none: null, at: new Date(5500) } },
  symbol: { application_properties: { symbol: types.wrap_symbol('s'), ['k'.repeat(300)]: 1 } },
  annotations: { message_annotations: { 'x-text': 'a', 'x-list': [1, 'b'], 'x-map': { k: 1 } } },
  type: { message_annotations: { 'x-basic-type': 'order' } },
  republished: { message_annotations: { 'x-exchange': 'earlier', 'x-routing-key': 'earlier' } },
  hop: { delivery_annotations: { 'x-opt-hop': 1 } },
  value: { body: 'text' },
  map: { body: { k: 'v'.repeat(300) } },
};

export const FIELDS_091: Readonly<Record<string, object>> = {
  durable: { persistent: true },
  priority: { priority: 3 },
  ttl: { expiration: '3600000' },
  textIds: { messageId: 'id', correlationId: 'é' },
  uuid: { messageId: `urn:uuid:${UUID}` },
  user: { userId: 'guest' },
  content: { contentType: 'text/plain', contentEncoding: 'identity' },
  time: { timestamp: 1_700_000_000 },
  origin: { appId: 'app', type: 'order' },
  numbers: { headers: { small: -1, large: 2 ** 40, real: 1.5 } },
  values: { headers: { text: 'é', yes: true, none: null, at: { '!': 'timestamp', value: 5 } } },
  bytes: { headers: { bytes: Buffer.from([0, 255]), nul: 'a\0' } },
  nested: { headers: { list: [1], table: { k: 1 }, 'x-list': [1, 'b'], 'x-table': { k: 1 } } },
};

/** Later parts replace the fields of earlier ones, and add to their maps. */
export function merge(...parts: readonly object[]) {
  const merged = {};
  for (const [name, value] of parts.flatMap(Object.entries))
    merged[name] = value?.constructor === Object ? { ...merged[name], ...value } : value;
  return merged;
}

/** The metadata of a virtual host, in requests and in definitions. */
import { isDeepStrictEqual } from 'node:util';
import { QUEUE_TYPES } from '../queue/rules.ts';
import type { HostMetadata } from '../topology/entries.ts';
import { badRequest, type Call } from './call.ts';
import { type Json, parseObject, parseQueueType, parseTags } from './json.ts';

/** Receives the reason why a field is not applied. */
type Skip = (reason: string) => void;

const MAX_DESCRIPTION_LENGTH = 2000;
const PROTECTED = 'protected_from_deletion';
const DEFAULTS = hostMetadataToJson({});

export function hostMetadataToJson(metadata: HostMetadata): Json {
  const { description = '', tags = [], defaultQueueType = 'classic', isProtected = false } = metadata;
  return { description, tags, default_queue_type: defaultQueueType, ...(isProtected && { [PROTECTED]: true }) };
}

/** Reads the fields that a request changes. The description and the tags are replaced together. */
export function parseHostMetadata(json: Json, skip: Skip): HostMetadata {
  const { description, tags } = json;
  // RabbitMQ writes "undefined" for a virtual host without a default, and its web UI omits the underscores
  const type = json.default_queue_type || json.defaultqueuetype || 'undefined';
  const defaultQueueType = parseQueueType(type);
  if (defaultQueueType === undefined && type !== 'undefined')
    skip(`default_queue_type is not set: it must be ${QUEUE_TYPES.join(' or ')}`);
  const metadata = { ...(defaultQueueType && { defaultQueueType }), ...parseProtection(json[PROTECTED]) };
  if (description === undefined && tags === undefined) return metadata;
  const text = description ?? '';
  if (typeof text !== 'string' || text.length > MAX_DESCRIPTION_LENGTH)
    throw badRequest(`description must be a string of up to ${MAX_DESCRIPTION_LENGTH} characters`);
  return { ...metadata, description: text, tags: parseTags(tags ?? []) };
}

function parseProtection(value: unknown): HostMetadata {
  if (value === undefined || value === null) return {};
  if (value === true || value === 'true') return { isProtected: true };
  if (value === false || value === 'false') return { isProtected: false };
  throw badRequest(`${PROTECTED} must be true or false`);
}

export async function changeHostMetadata(call: Call, name: string, changes: HostMetadata): Promise<void> {
  const { topology } = call;
  // another node may just have changed what is compared here
  await topology.catchUp();
  const current = topology.hostMetadata(name);
  const json = hostMetadataToJson({ ...current, ...changes });
  if (isDeepStrictEqual(json, hostMetadataToJson(current))) return;
  await topology.setHostMetadata(name, changes);
  call.changed(`describe the vhost ${name} ${JSON.stringify(json)}`);
}

/** Sets the fields that the virtual host does not have yet. */
export async function importHostMetadata(call: Call, name: string, item: Json, skip: Skip): Promise<void> {
  const nested = parseObject(item.metadata, 'metadata');
  const type = nested.default_queue_type ?? item.default_queue_type;
  const given = { ...nested, ...item, default_queue_type: type, [PROTECTED]: nested[PROTECTED] || item[PROTECTED] };
  const wanted = hostMetadataToJson(parseHostMetadata(given, skip));
  const merged = { ...hostMetadataToJson(call.topology.hostMetadata(name)) };
  for (const [field, value] of Object.entries(wanted))
    if (isDeepStrictEqual(merged[field], DEFAULTS[field])) merged[field] = value;
    else if ((field in nested || field in item) && !isDeepStrictEqual(merged[field], value))
      skip(`the vhost already has another value for ${field}; change it with PUT`);
  await changeHostMetadata(call, name, parseHostMetadata(merged, skip));
}

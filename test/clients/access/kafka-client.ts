import { apis } from '../../../brokers/kafka/src/api/registry.ts';
import { fieldOf } from '../../../brokers/kafka/src/schema/table.ts';
import { decodeResponse } from '../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../brokers/kafka/test/support/raw-client.ts';
import { eventually } from '../../support/wait.ts';
import { Refused, unlessClosed } from './row.ts';

export const APIS = new Map([...apis.values()].map((entry) => [entry.api.name, entry]));

/** The authorization errors for topics, groups, the cluster and transactional ids. */
const REFUSALS = [29, 30, 31, 53];
/** Errors that mean a leader or coordinator is not ready yet. Every client retries them. */
const RETRIABLE = [5, 6, 14, 15, 16, 51];

export async function connectKafka(ports, login) {
  const raw = await RawClient.connect(ports.kafka);
  let last = Promise.resolve();
  const exchange = (name, request, version) => {
    const { api, max } = APIS.get(name);
    const at = version ?? max;
    raw.send(api.key, at, withDefaults(api.request.fields, request));
    last = last.then(async () => decodeResponse(await raw.frame().catch(() => raw.closed.then(refuse)), api.key, at));
    return unlessClosed(raw.closed, last);
  };
  const call = async (name, request, { version, tolerated = [] } = {}) => {
    const answer = await eventually(
      () => exchange(name, request, version),
      (one) => !errorsIn(one).some((code) => RETRIABLE.includes(code)),
    );
    const errors = errorsIn(answer).filter((code) => !tolerated.includes(code));
    if (errors.some((code) => REFUSALS.includes(code))) throw new Refused(`${errors}`);
    if (errors.length > 0) throw new Error(`${name}: ${JSON.stringify(answer)}`);
    return answer;
  };
  if (login !== undefined) {
    await call('SaslHandshake', { mechanism: 'PLAIN' });
    await call('SaslAuthenticate', { authBytes: Buffer.from(`\0${login.user}\0${login.password}`) });
  }
  return { call, closed: raw.closed, close: () => raw.close() };
}

function refuse() {
  throw new Refused();
}

function errorsIn(value) {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return [];
  return Object.entries(value).flatMap(([name, inner]) =>
    /^(partitionE|acknowledgeE|e)rrorCode$/.test(name) && inner !== 0 ? inner : errorsIn(inner),
  );
}

/** Fills in defaults, so that rows name only the fields that matter. */
function withDefaults(fields, message) {
  const filled = Object.entries(fields).map(([name, spec]) => {
    const field = fieldOf(spec);
    const [value, { type }] = [message[name], field];
    if (value === undefined) return [name, emptyValue(field)];
    const hasStructs = value !== null && Array.isArray(type) && typeof type[0] === 'object';
    return [name, hasStructs ? value.map((one) => withDefaults(type[0], one)) : value];
  });
  return Object.fromEntries(filled);
}

function emptyValue(field) {
  const { type } = field;
  if (field.default !== undefined || field.tag !== undefined || type === 'uuid') return undefined;
  if (field.nullable !== undefined) return null;
  if (Array.isArray(type)) return [];
  return { string: '', bool: false, bytes: Buffer.alloc(0) }[type] ?? 0;
}

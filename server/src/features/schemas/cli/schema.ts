import { extname } from 'node:path';
import {
  COMPATIBILITIES,
  REGISTRY_MODES,
  SCHEMA_TYPES,
  type SchemaReference,
} from '@robustmq/broker-common/internal/schemas';
import { decodeText } from '@robustmq/core/internal/config';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, EXIT, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { readInput } from '../../../cli/read-input.ts';
import { printable, table } from '../../../cli/table.ts';
import type { SchemaJson, VersionJson } from '../schema-json.ts';

const FLAGS = { ...ADMIN_FLAG, json: JSON_FLAG };
const TYPE_OF_EXTENSION: Readonly<Record<string, string>> = { '.avsc': 'AVRO', '.json': 'JSON', '.proto': 'PROTOBUF' };

const schemaLs: Command = {
  name: 'schema ls',
  summary: 'List subjects with their latest version, or the versions of one subject',
  operands: '[SUBJECT]',
  flags: FLAGS,
  async run(call) {
    const [subject] = call.operands;
    const query = new URLSearchParams(subject === undefined ? { latestOnly: 'true' } : { subjectPrefix: subject });
    const listed = (await new AdminClient(call).get<VersionJson[]>(`/schemas?${query}`))
      .filter((one) => subject === undefined || one.subject === subject)
      .map(({ subject, version, id, schemaType = 'AVRO' }) => ({ subject, version, id, schemaType }));
    const rows = listed.map((one) => [printable(one.subject), one.version, one.id, one.schemaType]);
    return printResult(call, listed, () =>
      rows.length > 0
        ? table(['SUBJECT', 'VERSION', 'ID', 'TYPE'], rows)
        : 'No schemas. Serializers register them automatically, or use: robust-server schema add SUBJECT FILE\n',
    );
  },
};

const schemaAdd: Command = {
  name: 'schema add',
  summary: 'Register a schema as the next version of a subject',
  operands: 'SUBJECT FILE',
  flags: {
    ...FLAGS,
    type: { value: 'TYPE', help: 'avro, json or protobuf; inferred if FILE ends in .avsc, .json or .proto' },
    reference: { value: 'NAME=SUBJECT[:VERSION]', repeatable: true, help: 'A schema that it imports or refers to' },
    'dry-run': { help: 'Only check compatibility; exit code 1 if incompatible' },
  },
  notes: ['Use - as FILE to read standard input.'],
  async run(call) {
    const client = new AdminClient(call);
    const [path, body] = [subjectPath(call), await schemaOf(call)];
    if (call.flags.has('dry-run')) {
      const tested = await client.json<{ messages: string[] }>(
        'POST',
        `/compatibility${path}/versions?verbose=true`,
        body,
      );
      const { messages } = tested;
      printResult(
        call,
        tested,
        () => `${messages.length === 0 ? 'Compatible.' : messages.map(printable).join('\n')}\n`,
      );
      return messages.length === 0 ? EXIT.ok : EXIT.failed;
    }
    await client.json('POST', `${path}/versions`, body);
    const { subject, version, id } = await client.json<VersionJson>('POST', path, body);
    return printResult(
      call,
      { subject, version, id },
      () => `Version ${version} of ${printable(subject)}, id ${id}.\n`,
    );
  },
};

const schemaGet: Command = {
  name: 'schema get',
  summary: 'Print a version of a subject (default: the latest)',
  operands: 'SUBJECT [VERSION]',
  flags: FLAGS,
  async run(call) {
    const version = encodeURIComponent(call.operands[1] ?? 'latest');
    const found = await new AdminClient(call).get<VersionJson>(`${subjectPath(call)}/versions/${version}`);
    return printResult(call, found, () => `${found.schema.trimEnd()}\n`);
  },
};

const schemaDelete: Command = {
  name: 'schema delete',
  summary: 'Delete a subject or one version; consumers can still fetch the schema by id',
  operands: 'SUBJECT [VERSION]',
  flags: {
    ...FLAGS,
    permanent: { help: 'Permanently delete what is already soft-deleted; its records may become unreadable' },
  },
  async run(call) {
    const [, version] = call.operands;
    const path = subjectPath(call) + (version === undefined ? '' : `/versions/${encodeURIComponent(version)}`);
    const query = `?permanent=${call.flags.has('permanent')}`;
    const deleted = [await new AdminClient(call).json<number | number[]>('DELETE', path + query)].flat();
    return printResult(call, { deleted }, () => `Deleted: version ${deleted.join(', ')}.\n`);
  },
};

const schemaCompatibility: Command = {
  name: 'schema compatibility',
  summary: 'Show or set the compatibility level of a subject, or the default level',
  operands: '[SUBJECT]',
  flags: { ...FLAGS, set: { value: 'RULE', help: `${COMPATIBILITIES.join(', ').toLowerCase()}, or default` } },
  async run(call) {
    const now = await setAndGet<{ compatibilityLevel: string }>(call, '/config', 'compatibility');
    return printResult(call, now, () => `${now.compatibilityLevel}\n`);
  },
};

const schemaMode: Command = {
  name: 'schema mode',
  summary: 'Show or set the mode (writable, read-only or import) of a subject, or the default mode',
  operands: '[SUBJECT]',
  flags: {
    ...FLAGS,
    set: { value: 'MODE', help: `${REGISTRY_MODES.join(', ').toLowerCase()}, or default` },
    force: { help: 'Begin import mode although schemas exist' },
  },
  async run(call) {
    const now = await setAndGet<{ mode: string }>(call, '/mode', 'mode');
    return printResult(call, now, () => `${now.mode}\n`);
  },
};

export const schemaCommands: readonly Command[] = [
  schemaLs,
  schemaAdd,
  schemaGet,
  schemaDelete,
  schemaCompatibility,
  schemaMode,
];

/** Applies `--set`, if given, and returns the effective setting. */
async function setAndGet<Setting>(call: Call, route: string, field: string): Promise<Setting> {
  const client = new AdminClient(call);
  const path = [route, ...call.operands.map(encodeURIComponent)].join('/');
  const value = call.flags.get('set');
  if (value === 'default') await client.json('DELETE', path);
  else if (value !== undefined)
    await client.json('PUT', call.flags.has('force') ? `${path}?force=true` : path, { [field]: value });
  return await client.get<Setting>(`${path}?defaultToGlobal=true`);
}

function subjectPath({ operands: [subject = ''] }: Call): string {
  return `/subjects/${encodeURIComponent(subject)}`;
}

async function schemaOf({ operands: [, file = ''], flags, io }: Call): Promise<SchemaJson> {
  const named = flags.get('type')?.toUpperCase() ?? TYPE_OF_EXTENSION[extname(file).toLowerCase()];
  const schemaType = SCHEMA_TYPES.find((type) => type === named);
  if (schemaType === undefined) throw usage(schemaAdd, 'schema add needs --type avro, json or protobuf');
  const references = flags.all('reference').map(referenceOf);
  const schema = decodeText(await readInput(io, schemaAdd, file));
  return { schemaType: !flags.has('type') && isAvro(schema) ? 'AVRO' : schemaType, schema, references };
}

/**
 * Detects Avro by its top-level type, because Avro schemas are often kept in .json files. No JSON Schema has one of
 * these types.
 */
function isAvro(schema: string): boolean {
  try {
    return ['record', 'enum', 'fixed'].includes(JSON.parse(schema).type);
  } catch {
    return false;
  }
}

function referenceOf(text: string): SchemaReference {
  const [, name, subject, version = -1] = /^([^=]+)=(.+?)(?::(\d+))?$/.exec(text) ?? [];
  if (name === undefined || subject === undefined)
    throw usage(schemaAdd, `--reference can't be ${JSON.stringify(text)}`);
  return { name, subject, version: Number(version) };
}

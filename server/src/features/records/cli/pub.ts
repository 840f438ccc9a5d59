import { buffer } from 'node:stream/consumers';
import { jsonOf } from '../../../admin/bytes-json.ts';
import { TOPICS } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, EXIT, type Flag, JSON_FLAG } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import type { RecordJson } from '../record-json.ts';
import type { WrittenBatch } from '../record-routes.ts';
import { lineGroups } from './input-lines.ts';

/** The flags that {@link recordGroups} reads. */
export const RECORD_FLAGS: Readonly<Record<string, Flag>> = {
  key: { short: 'k', value: 'KEY', help: 'Key of the record' },
  header: { value: 'NAME=VALUE', repeatable: true, help: 'A header; may be repeated' },
  shard: { value: 'N', help: 'Shard (default: chosen by key, as Kafka clients do)' },
  whole: { help: 'Publish all of standard input as one record, including line endings' },
};

export const pub: Command = {
  name: 'pub',
  summary: 'Publish records',
  operands: 'TOPIC [VALUE]',
  flags: { ...ADMIN_FLAG, ...RECORD_FLAGS, json: JSON_FLAG },
  notes: [
    'Without VALUE each line of standard input is one record.',
    'Its bytes are stored unchanged, and split at each LF byte, so convert UTF-16 first.',
    'VALUE, --key and --header are refused unless they are UTF-8.',
  ],
  async run(call) {
    const client = new AdminClient(call);
    const [topic = ''] = call.operands;
    const path = `${TOPICS}/${encodeURIComponent(topic)}/records`;
    let published = 0;
    for await (const records of recordGroups(pub, call)) {
      const { written } = await client.json<{ written: WrittenBatch[] }>('POST', path, { records });
      published += records.length;
      if (call.flags.has('json')) for (const each of written) call.io.out(`${JSON.stringify(each)}\n`);
    }
    if (!call.flags.has('json'))
      call.io.out(`Published ${published} ${published === 1 ? 'record' : 'records'} to ${topic}.\n`);
    return EXIT.ok;
  },
};

/** The records of VALUE or of standard input, in groups that fit into a request. */
export async function* recordGroups(command: Command, call: Call): AsyncIterable<RecordJson[]> {
  const template = recordOf(command, call);
  for await (const values of await valueGroups(command, call))
    yield values.map((value) => ({ ...template, ...jsonOf('value', value) }));
}

async function valueGroups(
  command: Command,
  { operands: [, value], flags, io }: Call,
): Promise<AsyncIterable<Buffer[]> | Buffer[][]> {
  if (value === undefined) return flags.has('whole') ? [[await buffer(io.stdin)]] : lineGroups(io.stdin);
  if (flags.has('whole')) throw usage(command, '--whole reads standard input', 'Omit VALUE or --whole.');
  return [[argumentBytes(command, 'VALUE', value)]];
}

function recordOf(command: Command, { flags }: Call): RecordJson {
  const key = flags.get('key');
  const shard = flags.get('shard');
  if (shard !== undefined && !/^[0-9]+$/.test(shard)) throw usage(command, `--shard can't be ${JSON.stringify(shard)}`);
  const headers = flags.all('header').map((text) => {
    const bytes = argumentBytes(command, '--header', text);
    const equals = bytes.indexOf('=');
    if (equals <= 0) throw usage(command, '--header must be NAME=VALUE');
    return { key: bytes.toString('utf8', 0, equals), ...jsonOf('value', bytes.subarray(equals + 1)) };
  });
  return {
    ...(key === undefined ? {} : jsonOf('key', argumentBytes(command, '--key', key))),
    ...(shard === undefined ? {} : { shard: Number(shard) }),
    ...(headers.length === 0 ? {} : { headers }),
  };
}

/** Node replaces an argument's invalid bytes with U+FFFD, so a U+FFFD that the user meant is refused too. */
function argumentBytes(command: Command, name: string, text: string): Buffer {
  if (!text.includes('\uFFFD')) return Buffer.from(text);
  throw usage(
    command,
    `${name} is not UTF-8, or contains U+FFFD`,
    'Send the bytes of a value through standard input, with --whole. A binary key or header needs the Admin API or a client.',
  );
}

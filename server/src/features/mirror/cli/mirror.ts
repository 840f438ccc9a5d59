import { RobustError } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, EXIT, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { MAX_PROMOTED_TOPICS, MIRROR, type MirrorJson, type PromotedJson, type VerifiedJson } from '../mirror-json.ts';
import { promotedText, statusText, verifiedText } from './mirror-text.ts';

const FLAGS = { ...ADMIN_FLAG, json: JSON_FLAG };
const SOURCE_FLAG = { value: 'NAME', help: 'All mirrored topics of this source' };

const mirrorStatus: Command = {
  name: 'mirror status',
  summary: 'Show the mirrored topics with their lag and the settings not taken over, or the shards of one',
  operands: '[TOPIC]',
  flags: FLAGS,
  async run(call) {
    const [name] = call.operands;
    const all = await new AdminClient(call).get<MirrorJson>(MIRROR);
    if (name === undefined) return printResult(call, all, () => statusText(all, false));
    const found = all.topics.find(({ topic }) => topic === name);
    if (found === undefined) throw noMirror(`named ${name}`);
    const status = { sources: all.sources.filter((source) => source.name === found.source), topics: [found] };
    return printResult(call, status, () => statusText(status, true));
  },
};

const mirrorVerify: Command = {
  name: 'mirror verify',
  summary: 'Compare every record of mirrored topics with their source',
  operands: '[TOPIC...]',
  maxOperands: MAX_PROMOTED_TOPICS,
  flags: { ...FLAGS, source: SOURCE_FLAG },
  notes: ['Without a topic, all mirrors are compared. Exits with 1 if a record differs; lag is not a difference.'],
  async run(call) {
    const results: VerifiedJson[] = [];
    for (const topic of await topicsOf(call, ({ state }) => state !== 'promoted')) {
      const result = await new AdminClient(call).json<VerifiedJson>('POST', topicPath(topic, 'verify'));
      if (!call.flags.has('json')) call.io.out(verifiedText(result));
      results.push(result);
    }
    printResult(call, results, () => '');
    return results.some(({ shards }) => shards.some(({ difference }) => difference)) ? EXIT.failed : EXIT.ok;
  },
};

const mirrorPromote: Command = {
  name: 'mirror promote',
  summary: 'Make mirrored topics writable; they never follow their source again',
  operands: '[TOPIC...]',
  maxOperands: MAX_PROMOTED_TOPICS,
  flags: {
    ...FLAGS,
    source: SOURCE_FLAG,
    force: { help: 'Promote what has been copied, even if the source is still written or unreachable' },
  },
  notes: ['Promote topics that share transactions in one command. If the command is interrupted, repeat it.'],
  async run(call) {
    if (call.operands.length === 0 && !call.flags.has('source'))
      throw usage(mirrorPromote, 'mirror promote needs topics, or --source NAME');
    const body = { topics: await topicsOf(call, () => true), force: call.flags.has('force') };
    const result = await new AdminClient(call).json<PromotedJson>('POST', `${MIRROR}/promote`, body);
    return printResult(call, result, () => promotedText(result));
  },
};

const mirrorResume: Command = {
  name: 'mirror resume',
  summary: 'Let a stopped mirror follow its source again',
  operands: 'TOPIC',
  flags: { ...FLAGS, 'accept-gap': { help: 'Skip the deleted, damaged or oversized records that stopped it' } },
  async run(call) {
    const [topic = ''] = call.operands;
    await new AdminClient(call).json('POST', topicPath(topic, 'resume'), { acceptGap: call.flags.has('accept-gap') });
    return printResult(call, { topic }, () => `Resumed ${topic}. It stops again if the cause remains.\n`);
  },
};

export const mirrorCommands: readonly Command[] = [mirrorStatus, mirrorVerify, mirrorPromote, mirrorResume];

async function topicsOf(
  call: Call,
  isWanted: (topic: MirrorJson['topics'][number]) => boolean,
): Promise<readonly string[]> {
  const source = call.flags.get('source');
  if (call.operands.length > 0) {
    if (source !== undefined) throw new RobustError('USAGE', 'give either topics or --source, not both');
    return call.operands;
  }
  const { sources, topics } = await new AdminClient(call).get<MirrorJson>(MIRROR);
  const found = topics.filter((one) => one.source === (source ?? one.source) && isWanted(one));
  if (found.length > 0) return found.map(({ topic }) => topic);
  if (source === undefined) throw noMirror('here');
  const configured = sources.find(({ name }) => name === source);
  const names = sources.map(({ name }) => name).join(', ') || 'none';
  const why = configured === undefined ? `There is no such source. Configured sources: ${names}` : configured.error;
  throw noMirror(`of the source ${source}`, why);
}

function topicPath(topic: string, action: string): string {
  return `${MIRROR}/topics/${encodeURIComponent(topic)}/${action}`;
}

function noMirror(which: string, hint = 'To list the mirrors, run: robust-server mirror status'): RobustError {
  return new RobustError('TOPIC_UNKNOWN', `there is no mirrored topic ${which}`, { hint });
}

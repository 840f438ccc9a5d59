import type { Comparison, LateCopy } from '@robustmq/broker-kafka/internal/mirror';
import { RobustError } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, EXIT, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { byTopic, MAX_PROMOTED_TOPICS, MIRROR, type MirrorJson, type PromotedJson } from '../mirror-json.ts';
import { dryRunText, promotedText, verifiedText } from './comparison-text.ts';
import { statusText } from './mirror-text.ts';

const FLAGS = { ...ADMIN_FLAG, json: JSON_FLAG };
const SOURCE_FLAG = { value: 'NAME', help: 'All topics that this source selects' };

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
    if (found === undefined)
      throw new RobustError('TOPIC_UNKNOWN', `there is no mirrored topic named ${name}`, {
        hint: 'To list the mirrors, run: robust-server mirror status',
      });
    const status = { sources: all.sources.filter((source) => source.name === found.source), topics: [found] };
    return printResult(call, status, () => statusText(status, true));
  },
};

const mirrorVerify: Command = {
  name: 'mirror verify',
  summary: 'Compare the topics, records, positions, schemas and settings of a source with its mirrors',
  operands: '[TOPIC...]',
  maxOperands: MAX_PROMOTED_TOPICS,
  flags: { ...FLAGS, source: SOURCE_FLAG },
  notes: [
    'Without a topic, everything that the sources select is compared, as it was when the command began.',
    'The answer is equal, different or could not check. Exits with 0 only for equal.',
  ],
  async run(call) {
    const result = await new AdminClient(call).json<Comparison>('POST', `${MIRROR}/verify`, selectionOf(call));
    if (result.topics.length === 0)
      throw new RobustError(
        'MIRROR_NOT_READY',
        `could not check: ${result.findings.map(({ message }) => message).join('; ')}`,
      );
    printResult(call, byTopic(result), () => verifiedText(result));
    return exitCodeOf(result);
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
    force: { help: 'Promote what has been copied, even if a check fails, and list what was given up' },
    'dry-run': { help: "Only run the checks, and show the source's active producers and consumers" },
  },
  notes: ['Promote topics that share transactions in one command. If the command is interrupted, repeat it.'],
  async run(call) {
    if (call.operands.length === 0 && !call.flags.has('source'))
      throw usage(mirrorPromote, 'mirror promote needs topics, or --source NAME');
    const body = { ...selectionOf(call), force: call.flags.has('force') };
    if (call.flags.has('dry-run')) {
      const checked = await new AdminClient(call).json<Comparison>(
        'POST',
        `${MIRROR}/promote/check`,
        selectionOf(call),
      );
      printResult(call, checked, () => dryRunText(checked));
      return exitCodeOf(checked);
    }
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

const mirrorCopyLate: Command = {
  name: 'mirror copy-late',
  summary: 'Append the committed records that reached the source of a promoted topic too late',
  operands: 'TOPIC',
  flags: {
    ...FLAGS,
    'accept-gap': { help: 'Skip the records that are too large for the topic, and accept missing schemas' },
  },
  notes: ['They get new offsets at the end of their partitions, so in a compacted topic they replace newer values.'],
  async run(call) {
    const [topic = ''] = call.operands;
    const result = await new AdminClient(call).json<LateCopy>('POST', topicPath(topic, 'copy-late'), {
      acceptGap: call.flags.has('accept-gap'),
    });
    const lost =
      result.deleted > 0
        ? `The source had already deleted ${result.deleted} offsets that may have had late records.\n`
        : '';
    const skipped = result.skipped > 0 ? `Skipped as too large or damaged: ${result.skipped}.\n` : '';
    printResult(call, result, () => `Late records appended to ${topic}: ${result.records}.\n${skipped}${lost}`);
    return lost ? EXIT.failed : EXIT.ok;
  },
};

export const mirrorCommands: readonly Command[] = [
  mirrorStatus,
  mirrorVerify,
  mirrorPromote,
  mirrorCopyLate,
  mirrorResume,
];

function selectionOf({ flags, operands }: Call): object {
  const source = flags.get('source');
  if (operands.length === 0) return { source };
  if (source !== undefined) throw new RobustError('USAGE', 'give either topics or --source, not both');
  return { topics: operands };
}

function exitCodeOf({ answer }: Comparison): number {
  return answer === 'equal' ? EXIT.ok : EXIT.failed;
}

function topicPath(topic: string, action: string): string {
  return `${MIRROR}/topics/${encodeURIComponent(topic)}/${action}`;
}

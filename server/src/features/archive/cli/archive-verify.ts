import { StorageError } from '@robustmq/core';
import { type Amount, verifyArchive } from '@robustmq/core/internal/archive';
import { type ErrorJson, errorToJson, formatUnit } from '@robustmq/core/internal/runtime';
import { type Call, type Command, EXIT } from '../../../cli/command.ts';
import { roughSize, type ShowProgress, withProgress } from '../../../cli/progress.ts';
import { table } from '../../../cli/table.ts';
import { headline, STORE_FLAGS, type Store, tiersJson, warnOfMissing, withStores } from './archive-store.ts';
import { Orphans } from './orphans.ts';

interface FailedSegment extends ErrorJson {
  readonly topic: string;
  readonly shard: number;
  readonly segment: string;
  readonly base: number;
  readonly end: number;
}

interface Result {
  readonly store: Store;
  readonly checked: Amount;
  readonly wrong: readonly FailedSegment[];
  readonly strays: Orphans;
}

export const archiveVerify: Command = {
  name: 'archive verify',
  summary:
    'Read every segment of an archive and compare it with the latest manifest; exit code 1 if verification fails',
  flags: STORE_FLAGS,
  notes: [
    'Reads all bytes, which costs money on a metered store. Objects that no manifest lists are reported and left untouched.',
    'Records that no manifest lists, such as those of open segments, are reported but do not fail the check: a running cluster has them.',
  ],
  run: (call) =>
    withStores(call, archiveVerify, async (stores) => {
      const results: Result[] = [];
      for (const store of stores) {
        const result = await withProgress(call.io, (showProgress) => verify(store, call.io.signal, showProgress));
        results.push(result);
        if (!call.flags.has('json')) print(call, result);
      }
      if (call.flags.has('json')) call.io.out(tiersJson(results.map(toJson)));
      warnOfMissing(call, stores);
      return results.every(({ wrong }) => wrong.length === 0) ? EXIT.ok : EXIT.failed;
    }),
};

function toJson({ store, checked, wrong, strays }: Result): object {
  return { instance: store.instance, manifest: store.manifest.number, ...checked, wrong, unlisted: strays.summary() };
}

function print({ io }: Call, { store, checked, wrong, strays }: Result): void {
  io.out(`${headline(store)}\n${checked.segments} segments, ${formatUnit('bytes', checked.bytes)}: `);
  io.out(
    wrong.length === 0 ? 'all are present and match the manifest.\n' : `${wrong.length} of them failed verification.\n`,
  );
  const rows = wrong.map(({ topic, shard, base, end, code, message }) => [topic, shard, base, end, code, message]);
  if (rows.length > 0) io.out(table(['TOPIC', 'SHARD', 'BASE', 'END', 'CODE', 'ERROR'], rows));
  io.out(strays.text());
  for (const line of distinctHints(wrong)) io.error(line);
}

async function verify(store: Store, signal: AbortSignal, showProgress: ShowProgress): Promise<Result> {
  const all = store.manifest.topics
    .flatMap(({ shards }) => shards)
    .reduce((sum, { segments }) => sum + segments.length, 0);
  const checked = { segments: 0, bytes: 0 };
  const wrong: FailedSegment[] = [];
  const strays = new Orphans();
  for await (const finding of verifyArchive(store.reader, store.manifest)) {
    if (signal.aborted) throw new StorageError('ABORTED', 'the check was interrupted');
    if (finding.kind === 'unlisted') {
      strays.add(finding.object);
      continue;
    }
    const { topic, shard, segment, error } = finding;
    checked.segments++;
    checked.bytes += segment.bytes;
    showProgress(`${checked.segments} of ${all} segments checked, ${roughSize(checked.bytes)}`, checked.segments / all);
    if (error === undefined) continue;
    const { id, base, end } = segment;
    wrong.push({ topic, shard, segment: id, base, end, ...errorToJson(error) });
  }
  return { store, checked, wrong, strays };
}

/** The distinct hints for these failures. */
function distinctHints(wrong: readonly FailedSegment[]): Set<string> {
  return new Set(wrong.map(({ code, hint }) => `${code}: ${hint ?? `see robust-server explain ${code}`}\n`));
}

import { type Amount, type ErrorJson, StorageError, verifyArchive } from '@robustmq/core';
import { formatUnit } from '@robustmq/core/config';
import { errorToJson } from '@robustmq/core/internal';
import { headline, STORE_FLAGS, type Store, withStore } from '../archive-store.ts';
import { type Command, EXIT } from '../command.ts';
import { Orphans } from '../orphans.ts';
import { roughSize, withProgress } from '../progress.ts';
import { table } from '../table.ts';

interface FailedSegment extends ErrorJson {
  readonly topic: string;
  readonly shard: number;
  readonly segment: string;
  readonly base: number;
  readonly end: number;
}

export const archiveVerify: Command = {
  name: 'archive verify',
  summary:
    'Read every segment of an archive and compare it with the latest manifest; exit code 1 if verification fails',
  flags: STORE_FLAGS,
  notes: [
    'Reads all bytes, which costs money on a metered store. Objects that no manifest lists are reported and left untouched.',
  ],
  run: (call) =>
    withStore(call, archiveVerify, async (store) => {
      const { checked, wrong, strays } = await withProgress(call.io, (showProgress) =>
        verify(store, call.io.signal, showProgress),
      );
      if (call.flags.has('json'))
        call.io.out(
          `${JSON.stringify({ manifest: store.manifest.number, ...checked, wrong, unlisted: strays.summary() })}\n`,
        );
      else {
        call.io.out(`${headline(store)}\n${checked.segments} segments, ${formatUnit('bytes', checked.bytes)}: `);
        call.io.out(
          wrong.length === 0
            ? 'all are present and match the manifest.\n'
            : `${wrong.length} of them failed verification.\n`,
        );
        const rows = wrong.map(({ topic, shard, base, end, code, message }) => [
          topic,
          shard,
          base,
          end,
          code,
          message,
        ]);
        if (rows.length > 0) call.io.out(table(['TOPIC', 'SHARD', 'BASE', 'END', 'CODE', 'ERROR'], rows));
        call.io.out(strays.text());
        for (const line of distinctHints(wrong)) call.io.error(line);
      }
      return wrong.length === 0 ? EXIT.ok : EXIT.failed;
    }),
};

async function verify(
  store: Store,
  signal: AbortSignal,
  showProgress: (text: string) => void,
): Promise<{ checked: Amount; wrong: FailedSegment[]; strays: Orphans }> {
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
    showProgress(`${checked.segments} of ${all} segments checked, ${roughSize(checked.bytes)}`);
    if (error === undefined) continue;
    const { id, base, end } = segment;
    wrong.push({ topic, shard, segment: id, base, end, ...errorToJson(error) });
  }
  return { checked, wrong, strays };
}

/** The distinct hints for these failures. */
function distinctHints(wrong: readonly FailedSegment[]): Set<string> {
  return new Set(wrong.map(({ code, hint }) => `${code}: ${hint ?? `see robust-server explain ${code}`}\n`));
}

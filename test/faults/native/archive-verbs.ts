import { execFile } from 'node:child_process';
import { expect } from 'vitest';
import { type CommandResult, withoutProgress } from '../../../server/test/support/node-fixture.ts';
import { archiveIn, configureArchive } from './archived.ts';
import { BIN } from './bad-store.ts';
import type { EngineSettings } from './stress.ts';

/** Time limit for a command with short timeouts on a busy machine. */
const COMMAND_TIMEOUT_MS = 45_000;

/** The subcommands that read the archive store directly. */
export const SUBCOMMANDS: readonly (readonly string[])[] = [
  ['ls'],
  ['cat', 'audit'],
  ['verify'],
  ['restore', '--old-cluster-is-gone', '--data', 'new'],
];

/** Asserts that, with these archive settings, every subcommand exits with this error code and hint. */
export async function expectSubcommandsFail(
  folder: string,
  cold: EngineSettings,
  { code, hint, words = [] }: { readonly code: string; readonly hint: RegExp; readonly words?: readonly string[] },
): Promise<void> {
  await configureArchive(folder, cold);
  const archive = archiveIn(folder);
  await Promise.all(SUBCOMMANDS.map(async (verb) => expectFailure(await archive(...verb, ...words), code, hint)));
  expectFailure(await runArchiveProcess(folder, ['ls', ...words]), code, hint);
}

/** Runs a command in its own process, as a user would. The process must exit by itself. */
export async function runArchiveProcess(folder: string, words: readonly string[]): Promise<CommandResult> {
  const all = ['archive', ...words, '-c', 'robust.yaml'];
  return await new Promise((resolve) => {
    execFile(BIN, all, { cwd: folder, timeout: COMMAND_TIMEOUT_MS }, (failure, out, error) => {
      // a killed process has no exit code
      const code = failure === null ? 0 : typeof failure.code === 'number' ? failure.code : -1;
      resolve({ code, out, error: withoutProgress(error) });
    });
  });
}

export function expectFailure({ code: exit, error }: CommandResult, code: string, hint: RegExp): void {
  expect(error).toMatch(new RegExp(`^${code}: `));
  expect(error).toMatch(hint);
  expect(error).not.toMatch(/^ +at /m);
  expect(exit).toBe(1);
}

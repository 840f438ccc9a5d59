import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';

const run = promisify(execFile);
const BIN = join(import.meta.dirname, '../../../bin/robust-server');

/**
 * Scripts that print the result of pressing TAB on a line: the completions in bash and fish, and the completed line in
 * zsh.
 */
const COMPLETION_SCRIPTS = {
  bash: `source "$1"
    read -ra COMP_WORDS <<<"$2"
    [[ $2 == *' ' ]] && COMP_WORDS+=('')
    COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
    compopt() { :; } # only a line that is being edited has options
    _robust_server
    printf '%s\\n' "\${COMPREPLY[@]}"`,
  fish: 'source $argv[2]; complete -C $argv[3]',
  zsh: `zmodload zsh/zpty
    zpty shell zsh -f -i
    zpty -w shell "autoload -U compinit; compinit -u -D; source $1; tell() { print -r -- \\"<<\\$BUFFER>>\\" }; zle -N tell; bindkey '^X' tell; print rea''dy"
    zpty -r shell out '*ready*'
    zpty -w -n shell "$2"$'\\t\\x18'
    zpty -r shell out '*<<*>>*'
    print -r -- "\${\${out##*<<}%%>>*}"`,
};

describe.each(['bash', 'zsh', 'fish'] as const)('%s completes', (shell) => {
  let folder: string;
  let script: string;

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'robust-completion-'));
    script = join(folder, 'script');
    await writeFile(script, (await run(BIN, ['completion', shell])).stdout);
    await writeFile(join(folder, 'node.yaml'), '');
  });

  afterAll(() => rm(folder, { recursive: true }));

  async function completed(line: string): Promise<string> {
    const quiet = { bash: ['--norc'], zsh: ['-f'], fish: ['--no-config'] }[shell];
    const { stdout } = await run(shell, [...quiet, '-c', COMPLETION_SCRIPTS[shell], shell, script, line], {
      timeout: 60_000,
    });
    return stdout;
  }

  test.each([
    ['a verb', 'robust-server expl', 'explain'],
    ['the second word of a command', 'robust-server topic cr', 'create'],
    ['a flag after an operand', 'robust-server topic create orders --retention-b', '--retention-bytes'],
    ['one of a fixed set of values', 'robust-server completion fi', 'fish'],
  ])('%s', async (_, line, found) => {
    expect((await completed(line)).split(/\s/)).toContain(found);
  });

  test('a file name for a flag that takes one', async () => {
    expect(await completed(`robust-server start -c ${folder}/no`)).toContain(`${folder}/node.yaml`);
  });
});

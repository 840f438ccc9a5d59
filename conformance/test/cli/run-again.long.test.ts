import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { commandFor, rerunCommand } from '../../src/run-again.ts';
import { emptyFolder, modifiedEngineSource } from './engines.ts';
import { BIN, runNode } from './process.ts';

describe('the rerun command', { timeout: 120_000 }, () => {
  it('installs nothing, and quotes each argument for the shell', () => {
    const command = commandFor({
      module: "./it's mine/$HOME.ts",
      config: 'my settings.yaml',
      service: { host: '::1', port: 9 },
    });
    const args = execFileSync(
      'sh',
      ['-c', `printf '%s\\n' ${rerunCommand(command, { id: 'SHARD-001', seed: 7, effort: 1 })}`],
      { encoding: 'utf8' },
    );
    expect(args.trim().split('\n')).toEqual([
      ...['npx', '--no-install', 'robust-conformance', "./it's mine/$HOME.ts"],
      ...['--config', 'my settings.yaml', '--service', '[::1]:9', '--only', 'SHARD-001', '--seed', '7'],
    ]);
  });

  it('converts a module URL to a path, and sets ROBUST_CONFORMANCE_EFFORT if it is above 1', () => {
    const command = commandFor({ module: new URL('./engines.ts', import.meta.url).href });
    expect(rerunCommand(command, { id: 'SHARD-222', seed: 1, effort: 20 })).toMatch(
      /^ROBUST_CONFORMANCE_EFFORT=20 npx --no-install robust-conformance \.\/\S*test\/cli\/engines\.ts --only SHARD-222 --seed 1$/,
    );
  });

  it('reproduces a model failure immediately, with the same calls', async () => {
    await using folder = await emptyFolder();
    mkdirSync(join(folder.dir, 'an engine'));
    await folder.write('an engine/index.mjs', RARELY_TRUNCATING_ENGINE);
    const first = await runNode([BIN, './an engine/index.mjs', '--only', '230', '--seed', '3'], {
      cwd: folder.dir,
      env: FULL_EFFORT,
    });
    const [, line = '', seed] =
      /^ {2}run {3}npx --no-install robust-conformance (.* --seed (\d+))$/m.exec(first.stdout) ?? [];
    expect(first.stdout).toContain(`Again: --seed ${seed}`);
    expect(seed).not.toBe('3');
    const replay = `exec '${process.execPath}' '${BIN}' ${line}`;
    const again = await runNode(['-e', shellRunnerScript(replay)], { cwd: folder.dir, env: FULL_EFFORT });
    expect(again.stdout).toContain(`Again: --seed ${seed}`);
    expect(callsIn(again.stdout)).toEqual(callsIn(first.stdout));
    expect(callsIn(first.stdout)).not.toEqual([]);
  });
});

/** An engine whose bug is so rare that the first command sequence, generated from the run's seed, does not hit it. */
const RARELY_TRUNCATING_ENGINE = modifiedEngineSource(
  '',
  `
  const recover = engine.recover.bind(engine);
  engine.recover = async (id, options) => {
    const { end } = await recover(id, options);
    return { end: end % 13 === 12 ? end - 1 : end };
  };`,
);

const FULL_EFFORT = { ROBUST_CONFORMANCE_EFFORT: '1' };

function shellRunnerScript(line: string): string {
  return `process.exitCode = require('node:child_process').spawnSync(${JSON.stringify(line)}, { shell: true, stdio: 'inherit' }).status`;
}

function callsIn(card: string): string[] {
  return card.split('\n').filter((line) => /^ +\d+\. \w+ \{/.test(line));
}

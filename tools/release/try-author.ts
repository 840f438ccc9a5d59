// Tests a new engine author's first steps, using only the tarballs: the generated engine passes, and failure reports
// point to the faulty line. Part of try-packed.ts.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { npmInstall } from './npm-install.ts';

export interface Author {
  /** Must not exist yet. */
  readonly folder: string;
  readonly tarballs: string;
  readonly isShort: boolean;
  readonly env: NodeJS.ProcessEnv;
}

interface InjectedBug {
  readonly fault: string;
  readonly file: string;
  readonly text: string;
  readonly instead: string;
  readonly caughtBy: string;
  /** The source line that the failure report must point to. */
  readonly line?: string;
  /** The text that the failure report must contain, for cases where the engine throws no error. */
  readonly seen?: RegExp;
}

const INJECTED_BUGS: readonly InjectedBug[] = [
  {
    fault: 'does not track the next append offset',
    file: 'writer.ts',
    text: 'this.#dispatched = next;\n',
    instead: '\n',
    caughtBy: 'SHARD-010',
    line: "throw new StorageError('OFFSET_MISMATCH'",
  },
  {
    fault: 'mistakes a retry of its own copy for a conflicting segment',
    file: 'segments.ts',
    text: ', state, meta.uid)',
    instead: ', state)',
    caughtBy: 'SHARD-063',
    seen: /^ {2}seen {2}SEGMENT_EXISTS/m,
  },
  {
    fault: 'answers before the sync',
    file: 'log.ts',
    text: 'from);\n      await this.#file.datasync();',
    instead: 'from);',
    caughtBy: 'SHARD-216',
    seen: /^ {2}seen {2}an append settled though no sync/m,
  },
];

/** @returns whether each check passed */
export function tryAsAuthor(author: Author): readonly boolean[] {
  mkdirSync(author.folder);
  const engine = join(author.folder, 'robust-engine-mine');
  const first = reportCheck('from an empty folder: the template, and its whole scorecard', () =>
    runFirstScorecard(author, engine, []),
  );
  // without an installed engine there is nothing to break
  if (!existsSync(join(engine, 'node_modules'))) return [false];
  // A short run skips the `test` script, which would repeat the conformance suite that has just passed.
  const scripts = author.isShort ? ['check', 'build'] : ['check', 'test', 'build'];
  return [
    first,
    reportCheck(`the engine of the template passes ${scripts.join(', ')}`, () => {
      for (const script of scripts) runExpectingSuccess(author.env, engine, 'npm', 'run', script);
      return '';
    }),
    ...INJECTED_BUGS.map((one, i) =>
      reportCheck(`an engine that ${one.fault} is caught by ${one.caughtBy}, whose report points to the bug`, () =>
        expectCaught(one, engine, author.env, { again: i === 0 }),
      ),
    ),
    ...['key-value', 'object-store'].map((kind) =>
      reportCheck(`an engine of the kind ${kind} passes its whole scorecard, ${scripts.join(', ')}`, () => {
        const folder = join(author.folder, kind);
        const summary = runFirstScorecard(author, folder, ['--kind', kind, '--dir', folder]);
        for (const script of scripts) runExpectingSuccess(author.env, folder, 'npm', 'run', script);
        return summary;
      }),
    ),
  ];
}

function runFirstScorecard({ folder, tarballs, env }: Author, engine: string, flags: readonly string[]): string {
  const generator = readdirSync(tarballs).find((name) => name.startsWith('create-robust-engine-'));
  runExpectingSuccess(
    env,
    folder,
    'npx',
    '--yes',
    `file:${join(tarballs, generator ?? '')}`,
    'mine',
    '--packages',
    tarballs,
    ...flags,
  );
  npmInstall(engine, env);
  const card = runExpectingSuccess(env, engine, 'npm', 'run', 'conformance');
  // without strace or prlimit, the durability of a store is not proven
  expectMatch(card, /^All MUST passed\.$|(install strace|install prlimit|allow ptrace).*^No MUST failed/ms);
  return `${/passed +\d+/.exec(card)?.[0].replace(/ +/, ' ')}, of it the suite ${/took +(.*)/.exec(card)?.[1]}`;
}

function expectCaught(
  one: InjectedBug,
  engine: string,
  env: NodeJS.ProcessEnv,
  { again }: { readonly again: boolean },
): string {
  const path = join(engine, 'src', one.file);
  const original = readFileSync(path, 'utf8');
  const broken = original.replace(one.text, one.instead);
  if (broken === original) throw new Error(`${one.file} has no ${JSON.stringify(one.text)}`);
  writeFileSync(path, broken);
  try {
    const card = runExpectingFailure(env, engine, 'npm', 'run', 'conformance', '--', '--only', one.caughtBy);
    const wanted =
      one.line === undefined ? [] : [new RegExp(`^ {2}at .*/src/${one.file}:${lineOf(one.line, broken)}:`, 'm')];
    for (const pattern of [new RegExp(`^FAILED engine ${one.caughtBy} `, 'm'), ...wanted, one.seen ?? /./])
      expectMatch(card, pattern);
    if (!again) return '';
    // run the printed command verbatim, as if pasted into a shell
    const run = /^ {2}run {3}(npx .*)$/m.exec(card)?.[1] ?? '';
    expectMatch(runExpectingFailure(env, engine, 'sh', '-c', run), new RegExp(`^FAILED engine ${one.caughtBy} `, 'm'));
    return 'and again by the command that the report prints';
  } finally {
    writeFileSync(path, original);
  }
}

function lineOf(text: string, source: string): number {
  return source.split('\n').findIndex((line) => line.includes(text)) + 1;
}

function reportCheck(description: string, run: () => string): boolean {
  const began = performance.now();
  try {
    const more = run();
    const seconds = Math.round((performance.now() - began) / 1000);
    console.log(`ok     ${description} (${seconds} s${more === '' ? '' : `: ${more}`})`);
    return true;
  } catch (error) {
    console.log(`not ok ${description}\n${error instanceof Error ? error.message : error}`);
    return false;
  }
}

function expectMatch(text: string, pattern: RegExp): void {
  if (!pattern.test(text)) throw new Error(`${pattern} is not in\n${text}`);
}

function runExpectingSuccess(env: NodeJS.ProcessEnv, cwd: string, ...args: readonly [string, ...string[]]): string {
  return runExpectingCode(env, cwd, 0, args);
}

function runExpectingFailure(env: NodeJS.ProcessEnv, cwd: string, ...args: readonly [string, ...string[]]): string {
  return runExpectingCode(env, cwd, 1, args);
}

function runExpectingCode(
  env: NodeJS.ProcessEnv,
  cwd: string,
  code: number,
  [command, ...args]: readonly [string, ...string[]],
): string {
  // the whole suite can take long on a busy machine
  const { status, error, stdout, stderr } = spawnSync(command, args, { cwd, env, encoding: 'utf8', timeout: 600_000 });
  if (status === code) return stdout;
  throw new Error(`${[command, ...args].join(' ')}: ${error?.message ?? status}, not ${code}\n${stdout}${stderr}`);
}

// Compares the declarations of a release with those of the current build, by having the compiler check assignments
// between the two. See ../README.md.
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Declaration, Declarations } from '../../../tools/release/declarations.ts';

const TSC = join(import.meta.dirname, '../../../node_modules/.bin/tsc');

/** Maps each entry point, such as `@robustmq/core/engine`, to its `.d.ts` file. */
export type Entries = ReadonlyMap<string, string>;

/** A released declaration, and where the current build exports it. */
interface Pair {
  readonly label: string;
  readonly released: Declaration;
  readonly from: string;
  readonly exportedAs: string;
}

/** The entry points of the built packages in these folders. */
export function entriesIn(folders: readonly string[]): Entries {
  const entries = new Map<string, string>();
  for (const folder of folders) {
    const { name, exports = {} } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    for (const [key, source] of Object.entries<string>(exports))
      if (source.endsWith('.ts'))
        entries.set(name + key.slice(1), join(folder, source.replace(/^\.\/src\/(.*)\.ts$/, 'dist/$1.d.ts')));
  }
  return entries;
}

/**
 * Maps `entry name check` to the compiler's message for each check that fails.
 * @param work holds the packages of the release, and is modified; `@types/node` must be resolvable from it
 */
export function incompatibilities(work: string, current: Entries): Map<string, string> {
  const folders = globSync('**/package.json', { cwd: work }).map((path) => join(work, dirname(path)));
  const released = new Map([...entriesIn(folders)].filter(([entry]) => !/\/internal(\/|$)/.test(entry)));
  const pairs = pairsOf(released, current);
  const lines = pairs.flatMap(checksOf);
  const found = new Map(lostOptionalMembers(released, current).map((label) => [label, 'The member is gone.']));
  for (const pair of pairs) redirect(pair);
  writeFileSync(join(work, 'checks.mts'), `${lines.map(({ code }) => code).join('\n')}\n${HELPERS}`);

  for (const error of compile(work, current)) {
    const line = Number(/^checks\.mts\((\d+)/.exec(error)?.[1]);
    found.set(lines[line - 1]?.label ?? error, error);
  }
  return found;
}

function pairsOf(released: Entries, current: Entries): Pair[] {
  const declarations = new Declarations();
  const pairs = new Map<string, Pair>();
  for (const [entry, file] of released) {
    const exported = [...declarations.exportsOf(file)].flatMap(([name, found]) => (found ? [{ name, found }] : []));
    for (const { name, found } of exported) {
      const key = `${found.file} ${found.name}`;
      if (!pairs.has(key))
        pairs.set(key, { label: `${entry} ${name}`, released: found, from: entry, exportedAs: name });
    }
    // TypeScript compares classes with private members nominally, so an unexported class must also be paired with its
    // current version.
    const successors = unexported(declarations, current.get(entry)).filter(isClass);
    for (const found of unexported(declarations, file).filter(isClass)) {
      const key = `${found.file} ${found.name}`;
      const from = successors.find(({ name }) => name === found.name)?.file.replace(/\.d\.ts$/, '.js');
      if (from !== undefined && !pairs.has(key))
        pairs.set(key, { label: `${entry} ${found.name}`, released: found, from, exportedAs: found.name });
    }
  }
  return [...pairs.values()];
}

const isClass = ({ text }: Declaration): boolean => text.startsWith('class ');

/** The declarations that an entry point's exports mention, but that it does not export. */
function unexported(declarations: Declarations, entry: string | undefined): Declaration[] {
  const exported = entry === undefined ? [] : [...declarations.exportsOf(entry).values()];
  return declarations.reachedFrom(exported.filter((found) => found !== undefined));
}

/**
 * Finds optional members that were removed from unexported interfaces. The compiler checks such interfaces only through
 * the types that mention them, which misses these removals.
 */
function lostOptionalMembers(released: Entries, current: Entries): string[] {
  const declarations = new Declarations();
  const optionalIn = ({ text }: Declaration): string[] => text.match(/\w+(?=\?[:(])/g) ?? [];
  return [...released].flatMap(([entry, file]) => {
    const successors = unexported(declarations, current.get(entry));
    return unexported(declarations, file).flatMap((before) => {
      const namesakes = successors.filter(({ name }) => name === before.name);
      if (!before.text.startsWith('interface ') || namesakes.length === 0) return [];
      const kept = new Set(namesakes.flatMap(({ text }) => text.match(/\w+/g) ?? []));
      return optionalIn(before)
        .filter((member) => !kept.has(member))
        .map((member) => `${entry} ${before.name}.${member} members`);
    });
  });
}

/**
 * Renames the released declaration to `Released$Name`, and lets its old name refer to the current one. A change is
 * then reported only where it was made, and not for every declaration that mentions the changed one.
 */
function redirect({ released: { file, name }, from, exportedAs }: Pair): void {
  const head = `^(export )?((?:declare )?(?:abstract )?(?:interface|type|class|function|const) )${name}\\b`;
  let isExported = false;
  const text = readFileSync(file, 'utf8')
    .replace(/^\s+(#private;|private (?!constructor).*)\n/gm, '')
    .replace(new RegExp(head, 'gm'), (_, exported, keywords) => {
      isExported ||= exported !== undefined;
      return `export ${keywords}Released$${name}`;
    });
  const exportLine = isExported ? `export { ${name} };\n` : '';
  writeFileSync(file, `${text}\nimport { ${exportedAs} as ${name} } from '${from}';\n${exportLine}`);
}

/** One line of code for each check. */
function checksOf({ label, released, from, exportedAs }: Pair, index: number): { label: string; code: string }[] {
  const [before, now] = [`Before${index}`, `Now${index}`];
  const file = released.file.replace(/\.d\.ts$/, '.js');
  const typeArguments = typeArgumentsFor(released.text);
  const [oldType, newType] = [before + typeArguments, now + typeArguments];
  const checks: Record<string, string> = {
    exported: `import { Released$${released.name} as ${before} } from '${file}'; import { ${exportedAs} as ${now} } from '${from}';`,
  };
  const assign = (source: string, target: string): string => `((value: ${source}): ${target} => value);`;
  if (/^(function|const) /.test(released.text)) checks.used = assign(`typeof ${now}`, `typeof ${before}`);
  else {
    checks.read = assign(newType, `Strict<${oldType}>`);
    checks.members = assign(`Paths<${oldType}>`, `Paths<${newType}>`);
    if (/^(interface|type) /.test(released.text)) checks.implemented = assign(oldType, `Strict<${newType}>`);
    else {
      checks.statics = assign(`typeof ${now}`, `Strict<Omit<typeof ${before}, 'prototype'>>`);
      if (!released.text.includes('private constructor'))
        checks.constructed = assign(
          `typeof ${now}`,
          `new (...args: ConstructorParameters<typeof ${before}>) => unknown`,
        );
    }
  }
  return Object.entries(checks).map(([check, code]) => ({ label: `${label} ${check}`, code }));
}

/** `<any, any>` for a type with two type parameters. */
function typeArgumentsFor(text: string): string {
  const list = /^(?:abstract )?(?:interface|type|class) \w+<([^>]*)>/.exec(text)?.[1];
  return list === undefined ? '' : `<${list.replace(/[^,]+/g, 'any')}>`;
}

const HELPERS = `
// The compiler accepts a method whose parameter was narrowed, but not such a function.
type Strict<T> = T extends Function | Uint8Array ? T : { [K in keyof T]: AsFunction<T[K]> };
type AsFunction<T> = T extends (...args: infer A) => infer R ? (...args: A) => R : T;
// An assignment does not reveal that an optional member is gone.
type Keys<T> = T extends Function | readonly unknown[] ? never : T extends object ? keyof T & string : never;
type Paths<T> = T extends unknown ? { [K in Keys<T>]: K | \`\${K}.\${Keys<T[K & keyof T]>}\` }[Keys<T>] : never;
`;

/** The compiler's errors in the declarations themselves, which users see without `skipLibCheck`. */
export function errorsInDeclarations(work: string, current: Entries): string[] {
  const lines = [...current.keys()].map((entry, i) => `export type * as e${i} from '${entry}';\n`);
  writeFileSync(join(work, 'checks.mts'), lines.join(''));
  return compile(work, current);
}

/** Returns the compiler's errors. */
function compile(work: string, current: Entries): string[] {
  const compilerOptions = {
    target: 'ES2023',
    lib: ['ES2023', 'ESNext.Disposable'],
    module: 'NodeNext',
    types: ['node'],
    strict: true,
    exactOptionalPropertyTypes: true,
    noEmit: true,
    paths: Object.fromEntries([...current].map(([entry, file]) => [entry, [file]])),
  };
  writeFileSync(join(work, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['checks.mts'] }));
  const { stdout, stderr, status, error } = spawnSync(TSC, ['--pretty', 'false'], { cwd: work, encoding: 'utf8' });
  if (error !== undefined || (status !== 0 && stdout === '')) throw error ?? new Error(`tsc failed: ${stderr}`);
  return stdout.split(/\n(?=\S)/).filter((text) => text !== '');
}

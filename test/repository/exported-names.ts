/** Reads what the packages export, and which declarations a signature refers to. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseAst } from 'rolldown/parseAst';
import { packageFolders, ROOT } from '../../tools/docs/docs.ts';

/** The source file of each entry point, by its specifier. */
export const ENTRY_POINTS: ReadonlyMap<string, string> = new Map(
  packageFolders().flatMap((folder) => {
    const { name, exports } = JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));
    return Object.entries<string>(exports)
      .filter(([, file]) => file.endsWith('.ts'))
      .map(([key, file]) => [name + key.slice(1), join(folder, file)] as const);
  }),
);

export function exportsOf(file: string): string[] {
  return [...moduleOf(file).exports.keys()];
}

/** Follows an export to its declaration, which is named `FILE NAME`. Undefined if it is a library's. */
export function declarationOf(file: string, name: string): string | undefined {
  const found = moduleOf(file).exports.get(name);
  return found && follow(file, found);
}

/** The given declarations, and those that their signatures refer to, directly or not. */
export function withSignatures(declarations: Iterable<string | undefined>): Set<string | undefined> {
  const reached = new Set(declarations);
  for (const declaration of reached) {
    if (declaration === undefined) continue;
    const [file, name] = declaration.split(' ');
    for (const type of typeNamesIn(moduleOf(file).declarations.get(name))) reached.add(follow(file, { name: type }));
  }
  return reached;
}

function follow(file: string, { name, from }: { name: string; from?: string }): string | undefined {
  if (from !== undefined) {
    const target = from.startsWith('.') ? join(dirname(file), from) : ENTRY_POINTS.get(from);
    return target && declarationOf(target, name);
  }
  const { declarations, imports } = moduleOf(file);
  if (declarations.has(name)) return `${file} ${name}`;
  return imports.has(name) ? follow(file, imports.get(name)) : undefined;
}

/** Bodies, initial values and private members are no part of a signature. */
function* typeNamesIn(node): Generator<string> {
  if (node === null || typeof node !== 'object' || node.key?.type === 'PrivateIdentifier') return;
  if (node.type === 'BlockStatement' || node.type === 'CallExpression') return;
  const named = node.typeName ?? node.exprName ?? node.superClass ?? node.expression;
  if (named?.type === 'Identifier') yield named.name;
  for (const child of Object.values(node)) yield* typeNamesIn(child);
}

const modules = new Map();

function moduleOf(file: string) {
  return modules.getOrInsertComputed(file, readModule);
}

function readModule(file: string) {
  const module = { exports: new Map(), imports: new Map(), declarations: new Map() };
  for (const statement of parseAst(readFileSync(join(ROOT, file), 'utf8'), { lang: 'ts' }).body) {
    const from = statement.source?.value;
    for (const { imported, exported, local } of statement.specifiers ?? [])
      if (exported) module.exports.set(exported.name, { name: local.name, from });
      else module.imports.set(local.name, { name: imported?.name ?? 'default', from });
    const declaration = statement.declaration ?? statement;
    if (statement.type === 'ExportDefaultDeclaration') module.exports.set('default', { name: declaration.name });
    for (const node of declaration.declarations ?? [declaration]) {
      const name = node.id?.name;
      if (name === undefined) continue;
      module.declarations.set(name, [...(module.declarations.get(name) ?? []), node]);
      if (statement.type === 'ExportNamedDeclaration') module.exports.set(name, { name });
    }
  }
  return module;
}

// Builds built/, the contents of the root package, after `tsc -b`. This is the root's `prepare` script. npm sets
// npm_package_resolved for it when it packs the root (npm pack, a git URL), but not after `npm ci`. It also does for
// `npx` in a clone, which needs no build.
// docs/decisions/095-root-package.md explains the layout.
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { COMMIT } from '../../server/src/commit.ts';
import { BUNDLE, bundle } from './bundle.ts';
import { writeCommonJsTesting } from './commonjs.ts';
import { licensePage } from './licenses.ts';
import { relinkPages, stageManual } from './manual.ts';
import { type RootLayout, rootLayout } from './root-layout.ts';
import { linkReadmeToManual, ROOT_MANUAL, restoreReadme } from './root-readme.ts';
import { typesOfExports } from './types-versions.ts';

rmSync('built', { recursive: true, force: true });
restoreReadme();
stageManual(ROOT_MANUAL);
const layout = rootLayout();
const chunks = await bundle(layout);
const entries = new Map(chunks.filter(({ isEntry }) => isEntry).map((chunk) => [chunk.facadeModuleId ?? '', chunk]));
for (const [file, { fileName }] of entries) {
  const place = layout.placeOf(file);
  write(place, reExport(file, specifierOf(join(BUNDLE, fileName), place)));
}
for (const each of layout.packages) stagePackage(each);
for (const file of layout.entryPoints.values()) copyDeclarations(file);
await writeCommonJsTesting();
write('built/THIRD-PARTY.md', licensePage(chunks.flatMap(({ moduleIds }) => moduleIds.map((id) => relative('.', id)))));
// `postpack` restores the README after `npm pack`, and npm deletes its clone of a git URL. A clone that is installed by
// its path gets neither, so its README is left alone.
if (process.env.npm_command === 'pack' || process.cwd().includes('/_cacache/tmp/')) linkReadmeToManual();

/** Writes a package's assets, and the manifest by which programs beside the root package import `@robustmq/NAME`. */
function stagePackage({ folder, place, manifest }: RootLayout['packages'][number]): void {
  const { name, version, license, files = [] } = manifest;
  for (const asset of files.filter((file) => !/^(!|dist$|src$)/.test(file)))
    cpSync(join(folder, asset), join(place, asset), { recursive: true });
  relinkPages(place, folder, ROOT_MANUAL);
  const exports = Object.entries(manifest.exports ?? {}).map(([key, target]) => {
    const file = layout.entryPoints.get(name + key.slice(1));
    if (file === undefined) return [key, target];
    // Yarn copies this folder out of the root package, so a relative path would not lead back to the bundle
    const text = reExport(file, `robustmq/${layout.placeOf(file)}`);
    const alias = `./aliases/${relative(join(folder, 'dist'), file)}`;
    for (const path of [alias, declarationOf(alias)]) write(join(place, path), text);
    return [key, alias];
  });
  // the server's command would take the place of the root's launcher
  const bin = name === '@robustmq/server' ? undefined : manifest.bin;
  const staged = { name, version, license, type: 'module', gitHead: COMMIT, bin, exports: Object.fromEntries(exports) };
  write(join(place, 'package.json'), `${JSON.stringify({ ...staged, ...typesOfExports(staged.exports) }, null, 2)}\n`);
}

/** Copies a module's types and their imports. Paths become relative, because pnpm links no `@robustmq/NAME`. */
function copyDeclarations(file: string): void {
  const place = declarationOf(layout.placeOf(file));
  if (existsSync(place)) return;
  const imported: string[] = [];
  const text = readFileSync(declarationOf(file), 'utf8')
    .replace(/^\/\/# sourceMappingURL.*/m, '')
    .replace(/(?<=^(?! *\/?\*).*(?:from |import |import\()['"])(?:\.|@robustmq\/)[^'"]+/gm, (specifier) => {
      const target = layout.entryPoints.get(specifier) ?? resolve(dirname(file), specifier.replace(/ts$/, 'js'));
      imported.push(target);
      return specifierOf(layout.placeOf(target), place);
    });
  write(place, text);
  for (const each of imported) copyDeclarations(each);
}

function reExport(entry: string, specifier: string): string {
  const lists = entries.get(entry)?.exports.includes('default') ? ['*', '{ default }'] : ['*'];
  return lists.map((list) => `export ${list} from '${specifier}';\n`).join('');
}

function specifierOf(target: string, importer: string): string {
  return relative(dirname(importer), target).replace(/^(?!\.)/, './');
}

function declarationOf(file: string): string {
  return file.replace(/\.(c?)js$/, '.d.$1ts');
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

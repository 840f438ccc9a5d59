// Bundles the root package's code into built/bundle. See docs/decisions/095-root-package.md.
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { build, type OutputChunk, type Plugin } from 'rolldown';
import { isBundled, type RootLayout } from './root-layout.ts';

export const BUNDLE = 'built/bundle';
const LOADED_BY_COMMANDS = [
  'server/dist/cli.js',
  'conformance/dist/cli/supervisor.js',
  'create-robust-engine/dist/prompt.js',
];

/**
 * All entry points share one module graph, so every class exists once.
 * @throws on any warning, such as an import that cannot be resolved
 */
export async function bundle(layout: RootLayout): Promise<OutputChunk[]> {
  const entries = [
    ...layout.entryPoints.values(),
    ...LOADED_BY_COMMANDS.map((file) => resolve(file)),
    ...layout.modules.flatMap(modulesLoadedByPath),
  ];
  const nameOf = (file: string): string =>
    relative('built', layout.placeOf(file)).replace('/dist/', '/').replaceAll('/', '-').replace(/\.js$/, '');
  const { output } = await build({
    input: Object.fromEntries(entries.map((file) => [nameOf(file), file])),
    platform: 'node',
    tsconfig: false,
    // `debug` tries to load this package, and works without it
    external: ['supports-color'],
    preserveEntrySignatures: 'strict',
    plugins: [ownModules(layout)],
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
    onLog: (level, log, report) => report(level === 'warn' ? 'error' : level, log),
    output: { dir: BUNDLE, keepNames: true, minifyInternalExports: false, comments: { legal: true, jsdoc: false } },
  });
  return output.filter((file) => file.type === 'chunk');
}

/**
 * Threads and child processes are started by a path relative to `import.meta`. Every string in such a file that names a
 * module counts, because an unneeded entry point is harmless.
 */
function modulesLoadedByPath(file: string): string[] {
  const code = readFileSync(file, 'utf8');
  if (!code.includes('import.meta')) return [];
  return [...code.matchAll(/(?<!from |import |import\()['"`]([\w./-]+?)(?:\.|\.[jt]s)?(?=['"`$])/g)]
    .map(([, name]) => join(dirname(file), `${name}.js`))
    .filter((path) => existsSync(path));
}

function ownModules(layout: RootLayout): Plugin {
  const own = new Set(layout.modules);
  return {
    name: 'own-modules',
    resolveId: {
      filter: { id: /^[^./\0]/ },
      handler(specifier, importer = '') {
        if (!own.has(importer) || isBundled(specifier)) return null;
        return layout.entryPoints.get(specifier) ?? { id: specifier, external: true };
      },
    },
    transform: {
      filter: { id: { exclude: new RegExp(`^${RegExp.escape(resolve('node_modules'))}/`) } },
      handler(code, file) {
        if (!own.has(file)) return null;
        const withRequires = code.replace(/createRequire\(import\.meta\.url\)\('([^']+)'\)/g, (call, name) =>
          isBundled(name) ? `require('${name}')` : call,
        );
        // pnpm links no `@robustmq/NAME`
        const resolved = withRequires.replaceAll("import.meta.resolve('@robustmq/", "import.meta.resolve('robustmq/");
        // the manifests declare no side effects, but the check of Node's version is one
        return { code: keepLocation(resolved, layout.placeOf(file)), moduleSideEffects: true };
      },
    },
  };
}

/** Makes `import.meta` name the module's place in its package, so that paths to workers and assets stay valid. */
function keepLocation(code: string, place: string): string {
  return code.replace(/import\.meta\.(url|filename|dirname)\b/g, (_, member) => {
    const path = relative(BUNDLE, member === 'dirname' ? dirname(place) : place);
    return member === 'url'
      ? `(new URL('${path}', import.meta.url).href)`
      : `process.getBuiltinModule('node:path').join(import.meta.dirname, '${path}')`;
  });
}

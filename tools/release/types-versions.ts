/** Mirrors `exports` for TypeScript 5 with `module: commonjs`, which ignores them. */
export function typesOfExports(exports: Readonly<Record<string, string | { readonly default: string }>>): object {
  const paths: Record<string, string[]> = {};
  for (const [key, target] of Object.entries(exports)) {
    const file = typeof target === 'string' ? target : target.default;
    if (file.endsWith('.js')) paths[key.slice('./'.length)] = [file.replace(/js$/, 'd.ts')];
  }
  const { '': main, ...subpaths } = paths;
  return { types: main?.[0], typesVersions: { '*': subpaths } };
}

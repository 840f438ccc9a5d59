import { BENCHMARKS } from '../catalog.ts';

/** The README's tables of benchmarks, by the names of their markers: one for each folder. */
export function catalogSections(): Record<string, string> {
  const folders = Map.groupBy(Object.entries(BENCHMARKS), ([, { file }]) => file.split('/')[0]);
  return Object.fromEntries(
    folders.entries().map(([folder, benchmarks]) => {
      const rows = benchmarks.map(
        ([name, { file, what, passLimit = '' }]) => `| [\`${name}\`](${file}) | ${what} | ${passLimit} |\n`,
      );
      return [folder, `| name | measures | pass limit |\n| --- | --- | --- |\n${rows.join('')}`];
    }),
  );
}

import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { headingsOf } from '../../support/headings.ts';

/** The relative links of all pages in an unpacked tarball. It shares no code with what rewrites them. */
export function linksIn(folder: string): { link: string; resolves: boolean }[] {
  return globSync('**/*.md', { cwd: folder }).flatMap((page) => {
    const prose = readFileSync(join(folder, page), 'utf8').replace(/^ *(```+|~~~+).*?^ *\1|`[^`\n]*`/gms, '');
    return [...prose.matchAll(/(?:\]\(|^\[[^\]]+\]: )(?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?/gm)].map(
      ([, path, anchor]) => {
        const target = path === '' ? page : join(dirname(page), path);
        const link = `${page} -> ${path}${anchor ? `#${anchor}` : ''}`;
        return { link, resolves: !target.startsWith('..') && exists(join(folder, target), anchor) };
      },
    );
  });
}

export function exists(file: string, anchor?: string): boolean {
  return existsSync(file) && (anchor === undefined || headingsOf(readFileSync(file, 'utf8')).has(anchor));
}

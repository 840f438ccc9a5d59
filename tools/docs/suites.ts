import { SUITES } from '../suites/parts.ts';
import { fillSections, type Page } from './generated-page.ts';

export function suitesPage(): Page {
  return { path: 'test/README.md', text: fillSections('test/README.md', { suites: suitesTable() }) };
}

/** The table of suites in test/README.md. */
function suitesTable(): string {
  const rows = Object.entries(SUITES).map(([name, { what, needs = [], notes = '' }]) => {
    // `commands kcat` installs kcat, and any other script is named after what it installs
    const installs = new Set(
      needs.flatMap((need) => (need.startsWith('commands ') ? need.split(' ').slice(1) : need.split(' ', 1))),
    );
    return `| \`${name}\` | ${what.replaceAll('*', '\\*')} | ${[...installs].join(', ')} | ${notes} |\n`;
  });
  return `| suite | checks | installs | notes |\n| --- | --- | --- | --- |\n${rows.join('')}`;
}

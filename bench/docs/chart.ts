/** Draws the chart of the benchmarks page from the saved results of `npm run bench -- figures`. */
import { GROUPS } from '../peers/figures/groups.ts';
import type { Results } from '../peers/figures/results.ts';
import { median } from '../support/closed-loop.ts';
import { isRate, spreadOf, valuesOf } from '../support/comparison.ts';
import { type Figure, figuresOf } from './figures.ts';

const COLUMNS = [
  ['kafka', 'cluster'],
  ['mqtt', 'amqp', 'rocketmq'],
];
const COLUMN_WIDTH = 540;
const NAME_WIDTH = 180;
const BAR_WIDTH = 130;
const LINE = 16;
const GAP = 8;

export function chartOf(results: Results): string {
  const parts: string[] = [];
  let height = 0;
  for (const [column, groups] of COLUMNS.entries()) {
    const x = GAP + column * COLUMN_WIDTH;
    let y = 0;
    for (const group of groups) {
      y += 2 * LINE;
      parts.push(text(x, y, GROUPS[group].title, 'font-size="16"'));
      for (const figure of figuresOf(results, group).filter(({ unit }) => !unit.startsWith('CPU'))) {
        parts.push(...barsOf(figure, x, y + GAP + LINE));
        y += GAP + (1 + figure.sides.length) * LINE;
      }
    }
    height = Math.max(height, y + 2 * LINE);
  }
  const legend = 'Median (range). Each workload has its own scale. ↓ Less is better. * Not level after its warm-up.';
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${COLUMNS.length * COLUMN_WIDTH}" height="${height + GAP}" font-family="sans-serif" font-size="11">`,
    '<title>RobustMQ compared with other brokers</title>',
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...parts,
    text(GAP, height, legend, 'fill="#666"'),
    '</svg>\n',
  ].join('\n');
}

/** One workload, scaled so that its longest bar has the full width. */
function barsOf({ what, unit, sides }: Figure, x: number, y: number): string[] {
  const longest = Math.max(...sides.map((side) => median(valuesOf(side, unit))));
  const bars = sides.flatMap((side, at) => {
    const values = valuesOf(side, unit);
    const width = Math.max(1, Math.round((median(values) / longest) * BAR_WIDTH));
    const baseline = y + (1 + at) * LINE;
    return [
      text(
        x + NAME_WIDTH - GAP,
        baseline,
        `${at === 0 ? 'RobustMQ' : side.name}${side.isLevel ? '' : '*'}`,
        'text-anchor="end"',
      ),
      `<rect x="${x + NAME_WIDTH}" y="${baseline - 11}" width="${width}" height="13" fill="${at === 0 ? '#2f6db3' : '#b8bec6'}"/>`,
      text(x + NAME_WIDTH + width + GAP, baseline, `${spreadOf(values)} ${unit}`),
    ];
  });
  return [text(x, y, `${what}${isRate(unit) ? '' : ' ↓'}`, 'font-weight="bold"'), ...bars];
}

function text(x: number, y: number, content: string, attributes = ''): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
  return `<text x="${x}" y="${y}" ${attributes}>${escaped}</text>`;
}

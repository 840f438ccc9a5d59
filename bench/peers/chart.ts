/** One broker's result for one workload. */
export interface Bar {
  readonly broker: string;
  /** In the workload's unit. */
  readonly value: number;
  readonly label: string;
}

export interface Group {
  readonly title: string;
  /** The first bar is this node. */
  readonly bars: readonly Bar[];
}

const TITLE = 'RobustMQ compared with other brokers: same client, same workload, alternating runs';
const LEFT = 210;
const WIDTH = 330;
const RIGHT = 380;
const BAR = 16;
const GROUP_GAP = 26;
const TOP = 40;

/** Draws a group of bars per workload. Each group is scaled so that its longest bar has the full width. */
export function chartOf(groups: readonly Group[], facts: string): string {
  const parts: string[] = [];
  let y = TOP;
  for (const { title, bars } of groups) {
    parts.push(text(10, y + 12, title, 'font-weight="bold"'));
    y += 18;
    const most = Math.max(...bars.map(({ value }) => value));
    for (const [at, { broker, value, label }] of bars.entries()) {
      const width = Math.max(1, Math.round((value / most) * WIDTH));
      parts.push(
        text(LEFT - 8, y + 12, broker, 'text-anchor="end"'),
        `<rect x="${LEFT}" y="${y + 1}" width="${width}" height="${BAR - 3}" fill="${at === 0 ? '#2f6db3' : '#b8bec6'}"/>`,
        text(LEFT + width + 6, y + 12, label),
      );
      y += BAR;
    }
    y += GROUP_GAP - 18;
  }
  for (const line of facts.split('\n')) {
    y += 14;
    parts.push(text(10, y, line, 'fill="#777"'));
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${LEFT + WIDTH + RIGHT}" height="${y + 12}" font-family="sans-serif" font-size="11">`,
    `<title>${TITLE}</title>`,
    '<rect width="100%" height="100%" fill="#fff"/>',
    text(10, 20, TITLE, 'font-size="14"'),
    ...parts,
    '</svg>\n',
  ].join('\n');
}

function text(x: number, y: number, content: string, attributes = ''): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
  return `<text x="${x}" y="${y}" ${attributes}>${escaped}</text>`;
}

/**
 * `node bench/soak/heap-growth.ts FILE...`: compares heap snapshots of one process, oldest first. It prints the
 * constructors and retainers that grew from each snapshot to the next.
 */
import { readFileSync } from 'node:fs';

const ROWS = 40;
/** The objects that these hold are attributed to the field that holds them. */
const CONTAINERS =
  /^(Object$|Array$|Map$|Set$|WeakMap$|WeakRef$|Promise$|Generator$|Buffer$|\w+Array$|ArrayBuffer$|system |[({])/;

interface Snapshot {
  readonly snapshot: {
    readonly meta: { node_fields: string[]; node_types: [string[]]; edge_fields: string[]; edge_types: [string[]] };
  };
  readonly nodes: number[];
  readonly edges: number[];
  readonly strings: string[];
}
type Totals = Map<string, { count: number; bytes: number }>;

const heaps = process.argv.slice(2).map((file) => summarize(JSON.parse(readFileSync(file, 'utf8'))));
for (const by of ['constructors', 'retainers'] as const) {
  console.log(`${by}: kB (objects) in each snapshot`);
  printGrowth(heaps.map((heap) => heap[by]));
}

/** An object's retainer is the last field of a class, or captured variable, on its shortest path from the roots. */
function summarize({ snapshot: { meta }, nodes, edges, strings }: Snapshot): {
  constructors: Totals;
  retainers: Totals;
} {
  const [nodeWidth, edgeWidth] = [meta.node_fields.length, meta.edge_fields.length];
  const [sizeAt, edgeCountAt] = ['self_size', 'edge_count'].map((field) => meta.node_fields.indexOf(field));
  const firstEdge = [0];
  for (let at = 0; at < nodes.length; at += nodeWidth)
    firstEdge.push(firstEdge[at / nodeWidth] + nodes[at + edgeCountAt] * edgeWidth);
  const totals = { constructors: new Map(), retainers: new Map() };
  const queue = new Map([[0, '(roots)']]);
  for (const [at, inherited] of queue) {
    const type = meta.node_types[0][nodes[at]];
    const name = type === 'object' ? strings[nodes[at + 1]].replace(/ \/ scope @\d+/, '') : `(${type})`;
    const retainer = type === 'code' || type === 'object shape' ? '(compiled code)' : inherited;
    add(totals.constructors, name, nodes[at + sizeAt]);
    add(totals.retainers, retainer, nodes[at + sizeAt]);
    for (let edge = firstEdge[at / nodeWidth]; edge < firstEdge[at / nodeWidth + 1]; edge += edgeWidth) {
      const [kind, field, target] = [meta.edge_types[0][edges[edge]], strings[edges[edge + 1]], edges[edge + 2]];
      if (kind === 'weak' || queue.has(target)) continue;
      if (kind === 'context') queue.set(target, `variable ${field}`);
      else queue.set(target, kind === 'property' && !CONTAINERS.test(name) ? `${name}.${field}` : retainer);
    }
  }
  return totals;
}

function add(totals: Totals, key: string, bytes: number): void {
  const total = totals.get(key) ?? { count: 0, bytes: 0 };
  total.count++;
  total.bytes += bytes;
  totals.set(key, total);
}

function printGrowth(series: readonly Totals[]): void {
  const rows = [...(series.at(-1)?.keys() ?? [])].map((key) => {
    const totals = series.map((one) => one.get(key) ?? { count: 0, bytes: 0 });
    return { key, totals, growth: Math.min(...totals.slice(1).map(({ bytes }, at) => bytes - totals[at].bytes)) };
  });
  const growing = rows.filter(({ growth }) => growth > 0).sort((a, b) => b.growth - a.growth);
  for (const { key, totals } of growing.slice(0, ROWS))
    console.log(...totals.map(({ count, bytes }) => `${(bytes / 1000).toFixed(1)} (${count})`.padStart(18)), key);
}

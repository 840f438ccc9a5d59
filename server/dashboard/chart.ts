import { h } from 'preact';
import { useContext, useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import type { Point } from '../src/features/dashboard/history.ts';
import { size } from './format.ts';
import { COLORS, card, type View } from './layout.ts';
import { LiveContext } from './live.ts';

export interface ChartProps {
  readonly title: string;
  readonly lines: Readonly<Record<string, (point: Point) => number>>;
  format(value: number): string;
}

const HEIGHT = 160;
/** Legible in both the light and the dark theme. */
const AXIS = { stroke: '#7d8794', grid: { stroke: '#7d879433', width: 1 }, ticks: { show: false } };
const MIN_SECONDS = 30;
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, power) => 2 ** power);

export function Chart({ title, lines, format }: ChartProps): View {
  const { points } = useContext(LiveContext);
  const place = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  useEffect(() => {
    const element = place.current;
    if (element === null) return undefined;
    const made = new uPlot(optionsOf({ lines, format }, element.clientWidth), [], element);
    const resizing = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizing.observe(element);
    plot.current = made;
    return () => {
      resizing.disconnect();
      made.destroy();
    };
  }, [lines, format]);
  useEffect(() => {
    const values = Object.values(lines).map((line) => (points ?? []).map(line));
    plot.current?.setData([(points ?? []).map(({ time }) => time / 1000), ...values]);
  }, [lines, points]);
  return card(title, h('div', { ref: place }));
}

function optionsOf({ lines, format }: Omit<ChartProps, 'title'>, width: number): uPlot.Options {
  const clock = (seconds: number): string => new Date(seconds * 1000).toLocaleTimeString('en-GB');
  // the legend shows the latest values unless the cursor is over the chart
  const shown = (as: (value: number) => string) => (plot: uPlot, value: number | null, series: number) => {
    const known = value ?? plot.data[series]?.at(-1);
    return typeof known === 'number' ? as(known) : '–';
  };
  const line = { width: 1.5, value: shown(format), points: { show: false } };
  return {
    width,
    height: HEIGHT,
    cursor: { drag: { x: false }, y: false },
    scales: {
      x: { range: (_, min, max) => (max ? [Math.min(min, max - MIN_SECONDS), max] : [null, null]) },
      y: { range: (_, _min, max) => [0, Math.max(1, 1.1 * max)] },
    },
    axes: [
      { ...AXIS, size: 26, space: 70, values: (_, ticks) => ticks.map(clock) },
      { ...AXIS, size: 64, ...(format === size && { incrs: POWERS_OF_TWO }), values: (_, ticks) => ticks.map(format) },
    ],
    series: [
      { label: 'at', value: shown(clock) },
      ...Object.keys(lines).map((label, at) => ({ ...line, label, stroke: COLORS[at] ?? 'gray' })),
    ],
  };
}

/** Formats numbers for display. Unknown values are shown as a dash. */
type Units = readonly (readonly [name: string, size: number])[];

const SIZES: Units = ['TiB', 'GiB', 'MiB', 'KiB', 'B'].map((name, at) => [name, 1024 ** (4 - at)]);
const DECIMAL_SIZES: Units = Object.entries({ TB: 1e12, GB: 1e9, MB: 1e6, kB: 1e3 });
const ALL_SIZES: Units = [...SIZES, ...DECIMAL_SIZES].sort(([, a], [, b]) => b - a);
const TIMES: Units = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 });
const UNKNOWN = '–';

type OptionalNumber = number | null | undefined;

export function count(value: OptionalNumber): string {
  return value?.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 }) ?? UNKNOWN;
}

export function size(bytes: OptionalNumber): string {
  return rounded(SIZES, bytes);
}

export function duration(ms: OptionalNumber): string {
  return rounded(TIMES.slice(0, -1), ms).replace(/m$/, 'min');
}

/** The bytes that a price per GB is for. */
export const BILLED_GB: number = 2 ** 30;

export function money(value: OptionalNumber): string {
  if (value && value < 0.005) return '< $0.01';
  return value?.toLocaleString('en-US', { style: 'currency', currency: 'USD' }) ?? UNKNOWN;
}

/** Formats a timestamp in UTC, or as a plain number if it is not a valid date: a producer can send any number. */
export function time(ms: OptionalNumber): string {
  return new Date(ms ?? Number.NaN).toJSON()?.replace('T', ' ').slice(0, -1) ?? `${ms}`;
}

/** Formats a value exactly, in the syntax of settings. */
export function exact(unit: 'ms' | 'bytes', value: number): string {
  if (value === -1 || value === Number.MAX_SAFE_INTEGER) return unit === 'ms' ? 'never' : 'unlimited';
  const [name, per] = (unit === 'ms' ? TIMES : ALL_SIZES).find(([, one]) => value > 0 && value % one === 0) ?? ['', 1];
  return `${value / per}${name}`;
}

function rounded(units: Units, value: OptionalNumber): string {
  if (value === null || value === undefined) return UNKNOWN;
  const [name, per] = units.find(([, one]) => value >= one) ?? units.at(-1) ?? ['', 1];
  return `${count(Math.max(0, value) / per)} ${name}`;
}

/** A version and its short commit, as `cluster status` prints them. */
export function build({ version, commit }: { readonly version?: string; readonly commit?: string }): string {
  return commit === undefined ? (version ?? UNKNOWN) : `${version}+${commit.slice(0, 8)}`;
}

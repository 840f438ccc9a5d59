// Generates the parts of docs/ that derive from the source: error codes, metrics and settings.
// `npm run docs` writes them, and test/repository/docs.node.test.ts checks that they are current.
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { CORE_SCHEMA, inferUnits, isPathSchema, loadBroker, loadEngine } from '@robustmq/core/internal/config';
import { formatUnit, STORAGE_CODES, type Unit } from '@robustmq/core/internal/runtime';
import { TOPIC_SETTINGS } from '@robustmq/core/internal/settings';
import { allErrors } from '../../server/src/features/registry.ts';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../server/src/node/plugins.ts';
import { fillSections, type Page } from './generated-page.ts';

export const ROOT: string = join(import.meta.dirname, '../..');

/** The path and expected text of each page with generated sections. Text outside the markers is kept. */
export async function pages(): Promise<readonly Page[]> {
  return [
    {
      path: 'docs/configuration.md',
      text: fillSections('docs/configuration.md', {
        'topic settings': settingsTable({ properties: TOPIC_SETTINGS }),
        'node settings': nodeSettings(),
        'engine settings': await engineSettings(),
        'broker settings': await brokerSettings(),
      }),
    },
    {
      path: 'docs/metrics-and-errors.md',
      text: fillSections('docs/metrics-and-errors.md', { metrics: metricsTable(), errors: errorsExplained() }),
    },
  ];
}

// ---- errors

const ERRORS = await allErrors();

function errorsExplained(): string {
  const entries = Object.entries(ERRORS).map(([code, { means, todo }]) => {
    const storage = Object.entries(STORAGE_CODES).find(([known]) => known === code)?.[1];
    const facts =
      storage === undefined
        ? ''
        : ` Outcome: ${storage.outcome === 'none' ? 'not applied' : 'unknown'}${storage.retryable ? '; the same call may succeed later' : ''}.`;
    return `### ${code}\n\n${means}${facts}\n\nWhat to do: ${todo}\n`;
  });
  return entries.join('\n');
}

/** All error codes that the source throws or reports. */
export function codesInSource(): Set<string> {
  const codes = new Set<string>(Object.keys(STORAGE_CODES));
  const patterns = [
    /new (?!AmqpError|RocketError)\w*Error\(\s*'([A-Z][A-Z0-9_]+)'/g, // these two classes take protocol reply codes
    /\bcode: '([A-Z][A-Z0-9_]+)'/g,
    /'((?:CONFIG|PLUGIN|KAFKA|MQTT|AMQP|ROCKETMQ)_[A-Z_]+)'/g,
  ];
  for (const { path, text } of sources()) {
    if (path.endsWith('errors-explained.ts')) continue;
    for (const pattern of patterns)
      for (const [, code = ''] of text.matchAll(pattern))
        if (!SYSTEM_CODES.test(code) && !NOT_ERROR_CODES.has(code)) codes.add(code);
  }
  return codes;
}

/** Message kinds used between threads, and names of Kafka protocol error codes. */
const NOT_ERROR_CODES = new Set(['THREAD', 'KAFKA_STORAGE_ERROR']);

/** Error codes from outside this project, such as Node's and the operating system's. */
const SYSTEM_CODES = /^(E[A-Z0-9]{2,}|ERR_.*|LEVEL_.*)$/;

// ---- metrics

export interface MetricInSource {
  readonly name: string;
  readonly type: string;
  readonly help: string;
}

/** Finds the metrics that the source registers, as in `counter('robust_x_total', 'help')`. */
export function metricsInSource(): MetricInSource[] {
  const found = new Map<string, MetricInSource>();
  for (const { text } of sources())
    for (const match of text.matchAll(/'(robust_[a-z0-9_]+)',\s*(?:'((?:[^'\\]|\\.)*)'|"([^"]*)"|\w+\.(\w+))/g)) {
      const [, name = '', plain, quoted, constant] = match;
      const before = text.slice(Math.max(0, match.index - 80), match.index);
      const type = [...before.matchAll(/(counter|gauge|histogram)s?\(/g)].at(-1)?.[1] ?? 'counter';
      // `HELP.wal` refers to `wal: '...'` in the same file
      const help = plain ?? quoted ?? new RegExp(`\\b${constant}:\\s*'((?:[^'\\\\]|\\\\.)*)'`).exec(text)?.[1];
      if (help !== undefined) found.set(name, { name, type, help: help.replaceAll("\\'", "'") });
    }
  return [...found.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Metric names that appear in the source in any form, to verify that the scan above misses none. */
export function metricNamesInSource(): Set<string> {
  const names = new Set<string>();
  for (const { text } of sources())
    for (const [, name = ''] of text.matchAll(/['"`](robust_[a-z0-9_]+)/g)) names.add(name);
  return names;
}

function metricsTable(): string {
  const rows = metricsInSource().map(({ name, type, help }) => `| \`${name}\` | ${type} | ${help} |`);
  return `| name | type | what it says |\n| --- | --- | --- |\n${rows.join('\n')}\n`;
}

// ---- settings

type Keywords = Readonly<Record<string, unknown>>;

/** All core settings except those for topics, engines and brokers, which have their own tables. */
function nodeSettings(): string {
  const { defaults, topics, engines, brokers, ...own } = recordOf(CORE_SCHEMA.properties);
  return settingsTable({ properties: own });
}

async function engineSettings(): Promise<string> {
  const parts: string[] = [];
  for (const use of FIRST_PARTY_ENGINES.keys()) {
    const { definition } = await loadEngine(use, { from: ROOT, table: FIRST_PARTY_ENGINES });
    parts.push(`### ${use}\n\n${settingsTable(inferUnits(definition.configSchema))}`);
  }
  return parts.join('\n');
}

async function brokerSettings(): Promise<string> {
  const parts: string[] = [];
  for (const use of FIRST_PARTY_BROKERS.keys()) {
    const { definition } = await loadBroker(use, { from: ROOT, table: FIRST_PARTY_BROKERS });
    parts.push(`### ${use}\n\n${settingsTable(inferUnits(definition.configSchema))}`);
  }
  return parts.join('\n');
}

/** A table of the leaves of a schema. */
function settingsTable(schema: Keywords): string {
  const rows: string[] = [];
  const walk = (properties: Keywords, path: string): void => {
    for (const [name, value] of Object.entries(properties)) {
      const keywords = recordOf(value);
      const inner = recordOf(keywords.properties);
      const ofItems = recordOf(recordOf(keywords.items).properties);
      const what = String(keywords.description ?? '')
        .replace(/\.$/, '')
        .replaceAll('|', '\\|');
      if (Object.keys(inner).length > 0) {
        // an optional section gets its own row with its description
        if (keywords.default === undefined) rows.push(`| \`${path}${name}\` | map |  | ${what} |`);
        walk(inner, `${path}${name}.`);
        continue;
      }
      rows.push(`| \`${path}${name}\` | ${kindOf(keywords)} | ${defaultOf(keywords)} | ${what} |`);
      walk(ofItems, `${path}${name}[].`);
      const entry = recordOf(keywords.additionalProperties);
      if (entry.additionalProperties === false) walk(recordOf(entry.properties), `${path}${name}.NAME.`);
    }
  };
  walk(recordOf(schema.properties), '');
  if (rows.length === 0) return 'It has no settings.\n';
  return `| setting | value | default | what it does |\n| --- | --- | --- | --- |\n${rows.join('\n')}\n`;
}

function kindOf(keywords: Keywords): string {
  const { type, unit, enum: choices, minimum, maximum } = keywords;
  if (Array.isArray(choices)) return choices.map((choice) => `\`${choice}\``).join(', ');
  const names: Readonly<Record<string, string>> = {
    integer: 'whole number',
    string: 'text',
    boolean: 'true or false',
    object: 'map',
    array: 'list',
  };
  const types = [type].flat().map((one) => names[String(one)] ?? String(one));
  const plain = isPathSchema(keywords) ? 'path' : types.join(' or ');
  const kind = unit === 'ms' ? 'duration' : unit === 'bytes' ? 'size' : plain;
  const show = (value: unknown): string =>
    isUnit(unit) && typeof value === 'number' ? formatUnit(unit, value) : String(value);
  const low = typeof minimum === 'number' && minimum > 1 ? `, at least ${show(minimum)}` : '';
  const high = typeof maximum === 'number' && maximum < 2_147_483_647 ? `, at most ${show(maximum)}` : '';
  return kind + low + high;
}

function defaultOf({ default: value, unit }: Keywords): string {
  if (value === undefined) return '';
  return `\`${isUnit(unit) && typeof value === 'number' ? formatUnit(unit, value) : typeof value === 'string' ? value : JSON.stringify(value)}\``;
}

function isUnit(unit: unknown): unit is Unit {
  return unit === 'ms' || unit === 'bytes';
}

// ---- files

export interface SourceFile {
  /** Relative to the repository root. */
  readonly path: string;
  readonly text: string;
}

const PACKAGES = ['core', 'conformance', 'create-robust-engine', 'meta', 'meta/raft-core', 'proto', 'tables', 'server'];
let cached: readonly SourceFile[] | undefined;

/** The TypeScript sources of all packages, excluding tests. */
export function sources(): readonly SourceFile[] {
  cached ??= packageFolders().flatMap((folder) =>
    filesBelow(join(ROOT, folder, 'src')).filter(({ path }) => path.endsWith('.ts')),
  );
  return cached;
}

export function packageFolders(): string[] {
  const nested = ['engines', 'brokers'].flatMap((group) =>
    readdirSync(join(ROOT, group)).map((name) => `${group}/${name}`),
  );
  return [...PACKAGES, ...nested];
}

export function filesBelow(folder: string): SourceFile[] {
  return readdirSync(folder, { withFileTypes: true, recursive: true })
    .filter(
      (entry) => entry.isFile() && !entry.parentPath.includes('node_modules') && !entry.parentPath.includes('/dist'),
    )
    .map((entry) => join(entry.parentPath, entry.name))
    .map((path) => ({ path: relative(ROOT, path), text: readFileSync(path, 'utf8') }));
}

function recordOf(value: unknown): Keywords {
  // keywords of a JSON Schema
  return (value ?? {}) as Keywords;
}

import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { didYouMean } from '@robustmq/core/internal/runtime';
import { allChecks, currentIds, retiredIds } from '../promises.ts';
import type { ServiceAddress } from '../service-world.ts';

export interface Arguments {
  /** Package or path of the engine. */
  readonly module: string;
  readonly config: string | undefined;
  readonly service: ServiceAddress | undefined;
  /** A shell command. */
  readonly restartService: string | undefined;
  readonly only: readonly string[] | undefined;
  readonly seed: number;
  readonly timeoutMs: number | undefined;
  readonly quick: boolean;
  readonly store: boolean;
  /** Number of processes that run the checks. */
  readonly jobs: number;
  readonly output: 'text' | 'json' | 'markdown';
}

/** The command line is invalid. */
export class UsageError extends Error {}

export const USAGE = `Usage: robust-conformance <module|path> [options]

Tests a storage engine for RobustMQ and prints its scorecard. The engine is a package (robust-engine-x, or x for short)
or a path (./src/index.ts, or a folder with a package.json) whose default export is the engine.

  --config FILE   settings of the instance, as YAML or JSON; missing ones default to the engine's schema
  --service HOST:PORT
                  address of the running service that the engine talks to; the suite fails, cuts and delays its
                  requests. In the --config file, {host} and {port} are replaced by the address, and {world} by a
                  name that keeps the data of each test separate
  --restart-service CMD
                  shell command that restarts the service hard (kill -9) and exits once the restart has begun.
                  {days} is replaced by how many days ahead the service's clock should be. Without this option,
                  neither restarts of the service nor its clock are tested
  --store         run only the short checks of a key-value or object store, which otherwise run first
  --only ID       run only this check; repeat the option or use commas for more
  --seed N        seed for all random choices (default 1); a failure prints its seed
  --timeout SECONDS
                  time limit of a check (default 20; slow checks have up to 600). The limits of single calls grow
                  in proportion
  --quick         skip the slow checks
  --jobs N        number of processes that run checks (default: one per core, at most 4); 1 with a service
  --json          print the scorecard as JSON on standard output
  --markdown      print a badge and a table for a README
  --help, --version

On Linux, install strace and prlimit to test the syncs and failing writes of a store that opens its own files.
All files are written to the system's temporary directory. Set TMPDIR=/mnt/disk to choose the disk.
Exit code: 0 all MUST checks that ran passed; 1 a MUST check failed; 2 the engine, its settings or the command line are
invalid, the engine ended the process, or nothing ran because the engine claims none of the checks in --only; 3 could
not tell: no MUST failed, but one timed out or found the service down.
`;

/** @throws UsageError */
export function parseArguments(words: readonly string[]): Arguments | 'help' | 'version' {
  const { values, positionals } = parse(words);
  if (values.help === true) return 'help';
  if (values.version === true) return 'version';
  const [module, ...more] = positionals;
  if (module === undefined) throw new UsageError('no engine was given. Name its package or its path');
  if (more.length > 0) throw new UsageError(`expected one engine, but ${positionals.length} were given`);
  if (values.json === true && values.markdown === true) throw new UsageError('use --json or --markdown, not both');
  if (values.store === true && values.only !== undefined) throw new UsageError('use --store or --only, not both');
  return {
    module,
    config: values.config,
    service: values.service === undefined ? undefined : addressOf(values.service),
    restartService: values['restart-service'],
    only: values.only === undefined ? undefined : idsOf(values.only),
    seed: seedOf(values.seed ?? '1'),
    timeoutMs: values.timeout === undefined ? undefined : timeoutMsOf(values.timeout),
    store: values.store === true,
    quick: values.quick === true,
    jobs: values.jobs === undefined ? defaultJobs() : jobsOf(values.jobs),
    output: values.json === true ? 'json' : values.markdown === true ? 'markdown' : 'text',
  };
}

function parse(words: readonly string[]) {
  try {
    return parseArgs({
      args: [...words],
      allowPositionals: true,
      options: {
        config: { type: 'string' },
        service: { type: 'string' },
        'restart-service': { type: 'string' },
        only: { type: 'string', multiple: true },
        seed: { type: 'string' },
        timeout: { type: 'string' },
        store: { type: 'boolean' },
        quick: { type: 'boolean' },
        jobs: { type: 'string' },
        json: { type: 'boolean' },
        markdown: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
        version: { type: 'boolean', short: 'v' },
      },
    });
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

function idsOf(texts: readonly string[]): string[] {
  const known = [...allChecks.map(({ id }) => id), ...retiredIds];
  const ids = texts
    .flatMap((text) => text.split(','))
    .map((text) => {
      const id = /^\d+$/.test(text.trim()) ? `SHARD-${text.trim().padStart(3, '0')}` : text.trim().toUpperCase();
      if (known.includes(id)) return id;
      throw new UsageError([`there is no check ${JSON.stringify(text)}`, didYouMean(id, known)].join('. ').trim());
    });
  return currentIds(ids);
}

function addressOf(text: string): ServiceAddress {
  const [, host = '', digits = ''] = /^\[?([^\s/[\]]+)\]?:(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  if (host !== '' && port >= 1 && port <= 65535) return { host, port };
  throw new UsageError(`--service ${JSON.stringify(text)} is not an address such as 127.0.0.1:9000`);
}

/** More processes would only contend for the disk. */
const MAX_DEFAULT_JOBS = 4;
const MAX_JOBS = 64;

export function defaultJobs(): number {
  return Math.min(MAX_DEFAULT_JOBS, availableParallelism());
}

function jobsOf(text: string): number {
  const jobs = Number(text);
  if (Number.isInteger(jobs) && jobs >= 1 && jobs <= MAX_JOBS) return jobs;
  throw new UsageError(`--jobs ${JSON.stringify(text)} is not a whole number from 1 to ${MAX_JOBS}`);
}

const MAX_TIMEOUT_SECONDS = 3600;

function timeoutMsOf(text: string): number {
  const ms = Math.round(Number(text) * 1000);
  if (ms > 0 && ms <= MAX_TIMEOUT_SECONDS * 1000) return ms;
  throw new UsageError(
    `--timeout ${JSON.stringify(text)} is not a number of seconds above 0 and up to ${MAX_TIMEOUT_SECONDS}`,
  );
}

function seedOf(text: string): number {
  const seed = Number(text);
  if (Number.isSafeInteger(seed) && seed >= 0 && text.trim() !== '') return seed;
  throw new UsageError(`--seed ${JSON.stringify(text)} is not a non-negative whole number`);
}

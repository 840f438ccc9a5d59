/** Counts a suite's passed and failed tests. */

export interface Tally {
  readonly passed: number;
  readonly failed: number;
}

/** The part of vitest's JSON report that is counted. */
export interface VitestReport {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly status: string; readonly title?: string }[];
  }[];
}

export interface Outcome {
  readonly exitCode: number;
  readonly output: string;
  readonly report?: VitestReport | undefined;
  /** Whether skipped tests are expected. Otherwise they count as failed. */
  readonly maySkip?: boolean | undefined;
}

/** The exit code of a suite that needs something unavailable on this machine, such as root (EX_UNAVAILABLE). */
export const UNAVAILABLE = 69;
export const TIMED_OUT = 124;

/**
 * A suite that reports no counts is treated as one test. A suite that exits with an error, cannot run on this machine
 * or runs no tests has at least one failure.
 */
export function tally({ exitCode, output, report, maySkip = false }: Outcome): Tally {
  const counted = report === undefined ? fromOutput(output) : fromReport(report, maySkip);
  const { passed, failed } = counted ?? { passed: exitCode === 0 ? 1 : 0, failed: 0 };
  return { passed, failed: failed === 0 && (exitCode !== 0 || passed === 0) ? 1 : failed };
}

/** Explains a failure that no test caused. */
export function noteOn(exitCode: number): string {
  if (exitCode === UNAVAILABLE) return 'could not run on this machine';
  return exitCode === TIMED_OUT ? 'stopped at its time limit' : '';
}

function fromReport({ testResults }: VitestReport, maySkip: boolean): Tally {
  const statuses = testResults
    .flatMap(({ assertionResults }) => assertionResults)
    // a conformance check skips itself if it cannot test the engine, as with power cuts on a service
    .filter(({ status, title = '' }) => !(status === 'skipped' && /^(SHARD|KV|OBJECT)-\d+ (MUST|SHOULD) /.test(title)))
    .map(({ status }) => status);
  const passed = statuses.filter((status) => status === 'passed').length;
  const failed = maySkip ? statuses.filter((status) => status === 'failed').length : statuses.length - passed;
  return { passed, failed };
}

/**
 * Parses the counts from a suite's output: either a last line `N passed, N failed`, or rows such as a scorecard's
 * `passed 93 (...) failed 0`.
 */
function fromOutput(output: string): Tally | undefined {
  const last = /(\d+) passed, (\d+) failed\s*$/.exec(output.slice(-200));
  const rows = last === null ? [...output.matchAll(/\bpassed (\d+)\b.*\bfailed (\d+)\b/g)] : [last];
  const sum = (column: number): number => rows.reduce((total, row) => total + Number(row[column]), 0);
  return rows.length === 0 ? undefined : { passed: sum(1), failed: sum(2) };
}

export const EXIT_ERROR = 2;
export const EXIT_CODES = { passed: 0, failed: 1, 'nothing ran': 2, 'could not tell': 3 } as const;
export const EXIT_INTERRUPTED = 130;

export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export function describeEarlyExit(code: number | null, signal: string | null, activity: string): string {
  const cause =
    signal === null
      ? 'the engine called process.exit, or caused an uncaught exception (in a timer, for example) or an unhandled rejection'
      : 'native code crashed, memory ran out, or the process was killed';
  return `a process exited before the scorecard was ready (${signal ?? `exit code ${code}`}), while ${activity}: ${cause}. Nothing is proven.`;
}

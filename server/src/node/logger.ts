import type { Logger } from '@robustmq/core';
import { pino } from 'pino';

export interface LogOptions {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly format: 'text' | 'json';
}

export interface NodeLogger extends Logger {
  /** Applies immediately to this logger and all its children. */
  setLevel(level: LogOptions['level']): void;
}

/** The node's log. It goes to standard error, because standard output is for command results. */
export function createLogger(options: LogOptions, sink: { write(line: string): unknown } = process.stderr): NodeLogger {
  const base = { level: 'debug', base: null, timestamp: pino.stdTimeFunctions.isoTime };
  const formatters = { level: (level: string) => ({ level }) };
  const stream = options.format === 'json' ? sink : { write: (line: string) => sink.write(toText(line)) };
  let minLevel = LEVELS.indexOf(options.level);
  // pino's child loggers keep the level they were created with
  const withLevelFilter = (inner: Logger): Logger => {
    const at =
      (level: LogOptions['level']): Logger['info'] =>
      (fields, message) => {
        if (LEVELS.indexOf(level) >= minLevel) inner[level](fields, message);
      };
    return {
      debug: at('debug'),
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      child: (fields) => withLevelFilter(inner.child(fields)),
    };
  };
  return {
    ...withLevelFilter(pino({ ...base, formatters }, stream)),
    setLevel: (level) => {
      minLevel = LEVELS.indexOf(level);
    },
  };
}

const LEVELS: readonly LogOptions['level'][] = ['debug', 'info', 'warn', 'error'];

/**
 * Formats a JSON log line as `2026-01-02T03:04:05.678Z warn message key=value`. An error's stack, code and hint follow
 * on separate lines.
 */
function toText(line: string): string {
  // the line comes from pino, so it is valid JSON
  const { level, time, msg, err, ...fields } = JSON.parse(line) as Record<string, unknown>;
  const rest = Object.entries(fields)
    .map(
      ([key, value]) =>
        ` ${key}=${typeof value === 'string' && !/[\s\p{Cc}]/u.test(value) ? value : JSON.stringify(value)}`,
    )
    .join('');
  return `${String(time)} ${String(level).padEnd(5)} ${String(msg)}${rest}${errorText(err)}\n`;
}

function errorText(err: unknown): string {
  if (typeof err !== 'object' || err === null || !('stack' in err)) return '';
  const { stack, code, hint } = err as { readonly stack: unknown; readonly code?: unknown; readonly hint?: unknown };
  const parts = [stack, code === undefined ? [] : `code: ${code}`, hint === undefined ? [] : `what to do: ${hint}`];
  return parts
    .flat()
    .map((text) => `\n  ${String(text).replaceAll('\n', '\n  ')}`)
    .join('');
}

import { inspect } from 'node:util';
import type { Clock, Logger } from '@robustmq/core';
import { type LogEntry, LogRepeats } from './log-repeats.ts';

/** A symbol, so that it is not part of a fault's key. */
const SEND = Symbol('send');

interface ProgramEntry extends LogEntry {
  /** Logs the line as it was given, through the child logger that it was given to. */
  readonly [SEND]: (summary: object) => void;
}

/** Summarizes repeated warnings and errors for the logger of a program that embeds the node. */
export function withSummaries(logger: Logger, clock: Clock): Logger & { flush(): void } {
  const repeats = new LogRepeats(clock, (entry) => {
    // every entry, and so every summary, comes from `wrap`
    const { [SEND]: send, repeated, seconds, lastAt } = entry as ProgramEntry;
    send(repeated === undefined ? {} : { repeated, seconds, lastAt });
  });
  const wrap = (inner: Logger, bindings: object): Logger => {
    const at =
      (level: 'info' | 'warn' | 'error'): Logger['info'] =>
      (fields, msg) => {
        const time = new Date(clock.wall()).toISOString();
        const send = (summary: object): void => inner[level]({ ...fields, ...summary }, msg);
        const entry: ProgramEntry = { ...comparable({ ...bindings, ...fields }), level, time, msg, [SEND]: send };
        repeats.add(entry);
      };
    return {
      debug: (fields, msg) => inner.debug(fields, msg),
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      child: (fields) => wrap(inner.child(fields), { ...bindings, ...fields }),
    };
  };
  return { ...wrap(logger, {}), flush: () => repeats.flush() };
}

/** The fields in a form that JSON can hold, although a plug-in may log a bigint or a cycle. */
function comparable(fields: object): Record<string, unknown> {
  const plain = (value: unknown): unknown => {
    if (value instanceof Error) return { code: 'code' in value ? String(value.code) : '', message: value.message };
    return typeof value === 'object' || typeof value === 'bigint' ? inspect(value) : value;
  };
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, plain(value)]));
}

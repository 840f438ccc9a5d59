/** A traced process opens paths with this prefix to mark where its writes begin and end. */
export const MARK_PREFIX = '/dev/null/';

export interface SystemCall {
  readonly name: string;
  readonly args: string;
  /** Negative if the call failed. */
  readonly result: number;
  /** The lines on which it began and ended. Other threads' calls may come in between. */
  readonly began: number;
  readonly ended: number;
  /** The descriptors among its arguments and its result. */
  readonly files: readonly { readonly fd: string; readonly path: string }[];
  /** Its path arguments, each joined to the directory descriptor before it. */
  readonly paths: readonly string[];
}

/** Parses the output of `strace -f -y -xx`, in the order in which the calls ended. */
export function parseTrace(trace: string): SystemCall[] {
  const calls: SystemCall[] = [];
  const unfinished = new Map<string, { text: string; began: number }>();
  for (const [ended, line] of trace.split('\n').entries()) {
    const [, thread = '', resumed, rest = ''] = /^(\d+) +(<\.\.\. \w+ resumed>)?(.*)$/.exec(line) ?? [];
    if (rest.endsWith('<unfinished ...>')) {
      unfinished.set(thread, { text: rest.replace(/ ?<unfinished \.\.\.>$/, ''), began: ended });
      continue;
    }
    const start = resumed === undefined ? undefined : unfinished.get(thread);
    const text = (start?.text ?? '') + rest;
    const [, name, args = '', result] = /^(\w+)\((.*)\) += (-?\w+)/.exec(text) ?? [];
    if (name === undefined) continue;
    const files = [...text.matchAll(/(\d+)<([^>]*)>/g)].map(([, fd = '', path = '']) => ({ fd, path: decode(path) }));
    const paths = [...args.matchAll(/(?:<([^>]*)>, )?"([^"]+)"/g)].map(([, dir, path = '']) =>
      dir === undefined || decode(path).startsWith('/') ? decode(path) : `${decode(dir)}/${decode(path)}`,
    );
    calls.push({ name, args, result: Number(result), began: start?.began ?? ended, ended, files, paths });
  }
  return calls;
}

function decode(text: string): string {
  return text.replace(/(\\x[\da-f]{2})+/g, (hex) => Buffer.from(hex.replaceAll('\\x', ''), 'hex').toString());
}

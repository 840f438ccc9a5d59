import { FEATURE_HELP } from '../features/registry.ts';
import { type Command, EXIT } from './command.ts';

const HEADING = `RobustMQ: one broker, many protocols, storage engines chosen per topic.

Usage: robust-server COMMAND [flags]
Guide: docs/guide/1-start.md`;

/** A test checks that this names the first word of every command, and fits 24 rows of 80 columns. */
export const SHORT_OVERVIEW: string = `${HEADING}

  demo                       Try a temporary node with generated traffic
  start, status              Start a node, or show its state${FEATURE_HELP}
  config, check              Write, print and check a configuration
  explain, clock             Look up an error; handle clock jumps
  completion, man, systemd   Print shell completion, the man page, a unit file

  COMMAND --help             Show the subcommands or flags of a command
  --help --all               List every command
  --version [--commit]       Show the version
`;

export function overview(commands: readonly Command[]): string {
  const width = Math.max(...commands.map((command) => command.name.length));
  const lines = commands.map((command) => `  ${command.name.padEnd(width)}  ${command.summary}`);
  return `${HEADING}

${lines.join('\n')}

  Run robust-server COMMAND --help for details, or robust-server --version [--commit] for the version.

Try: robust-server start
`;
}

export function commandHelp(command: Command): string {
  const flags = Object.entries(command.flags).map(([name, flag]) => {
    const short = flag.short === undefined ? '    ' : `-${flag.short}, `;
    return [`${short}--${name}${flag.value === undefined ? '' : ` ${flag.value}`}`, flag.help] as const;
  });
  flags.push(['-h, --help', 'Show this help']);
  const width = Math.max(...flags.map(([left]) => left.length));
  const notes = command.notes === undefined ? '' : `\n${command.notes.join('\n')}\n`;
  return `${command.summary}

Usage: robust-server ${command.name}${command.operands === undefined ? '' : ` ${command.operands}`} [flags]

${flags.map(([left, right]) => `  ${left.padEnd(width)}  ${right}`).join('\n')}
${notes}
Exit codes: ${exitCodes()
    .map(([code, words]) => `${code} ${words}`)
    .join(', ')}
`;
}

export function exitCodes(): readonly (readonly [number, string])[] {
  return Object.entries(EXIT).map(([name, code]) => [code, EXIT_WORDS[name] ?? name]);
}

const EXIT_WORDS: Readonly<Record<string, string>> = {
  usage: 'usage error',
  config: 'invalid configuration or plug-in',
  unreachable: 'node unreachable',
  notReady: 'not ready',
  internal: 'internal error',
  interrupted: 'interrupted by a signal during startup without meta.addrs, or by a second signal',
};

import { ConfigError, describeError, didYouMean, errorToJson, RobustError } from '@robustmq/core/internal/cli';
import { buildName } from '../build-name.ts';
import { VERSION } from '../version.ts';
import { type Command, EXIT, type Io } from './command.ts';
import { allCommands, commandsMatching } from './commands.ts';
import { commandHelp, overview, SHORT_OVERVIEW } from './help.ts';
import { locatePages } from './manual.ts';
import { findCommand, mayQuote, parseArguments, usage } from './parse.ts';

/** Runs one command and returns its exit code. */
export async function runCommand(words: readonly string[], io: Io): Promise<number> {
  const json = words.includes('--json');
  try {
    return await dispatch(words, io);
  } catch (error) {
    io.error(json ? `${JSON.stringify(errorJson(error))}\n` : errorText(error));
    return exitCode(error);
  }
}

async function dispatch(words: readonly string[], io: Io): Promise<number> {
  const [first] = words;
  if (first === '--version' || first === '-v') {
    // scripts parse the bare version, so the commit is printed only on request
    const commit = words.includes('--commit') ? (await import('../commit.ts')).COMMIT : undefined;
    io.out(`${buildName({ version: VERSION, commit })}\n`);
    return EXIT.ok;
  }
  if (first === undefined || first === 'help' || first === '--help' || first === '-h') {
    const named = words.slice(1).filter((word) => !word.startsWith('-'));
    if ((await commandsMatching(named)).length > 0) return dispatch([...named, '--help'], io);
    // scripts parse the full list, so only a terminal gets the short one
    const isShort = io.isOutputTerminal && !words.includes('--all');
    io.out(locatePages(isShort ? SHORT_OVERVIEW : overview(await allCommands())));
    return first === undefined ? EXIT.usage : EXIT.ok;
  }
  const found = findCommand(words, await commandsMatching(words));
  if (found === undefined) return unknownCommand(words, await allCommands(), io);
  const { operands, flags, help } = parseArguments(found.command, found.rest);
  if (help) {
    io.out(commandHelp(found.command));
    return EXIT.ok;
  }
  return found.command.run({ operands, flags, io });
}

function unknownCommand(words: readonly string[], commands: readonly Command[], io: Io): number {
  const [first = '', second] = words;
  const group = commands.filter((command) => command.name.startsWith(`${first} `));
  if (group.length > 0 && (second === undefined || second.startsWith('-'))) {
    io.out(locatePages(overview(group as readonly Command[])));
    return words.includes('--help') || words.includes('-h') ? EXIT.ok : EXIT.usage;
  }
  const given = group.length > 0 ? `${first} ${second}` : first;
  const names =
    group.length > 0
      ? group.map((command) => command.name)
      : commands.map((command) => command.name.split(' ')[0] ?? '');
  const what = mayQuote(given, names) ? JSON.stringify(given) : `(argument ${group.length > 0 ? 2 : 1})`;
  throw usage(undefined, `unknown command ${what}`, didYouMean(given, new Set(names)));
}

function exitCode(error: unknown): number {
  if (!(error instanceof RobustError)) return EXIT.internal;
  const { code } = error as RobustError;
  if (code === 'USAGE') return EXIT.usage;
  if (code.startsWith('CONFIG_') || code.startsWith('PLUGIN_')) return EXIT.config;
  if (code === 'START_INTERRUPTED') return EXIT.interrupted;
  return code === 'ADMIN_UNREACHABLE' ? EXIT.unreachable : EXIT.failed;
}

/** One line per error: what happened, where, and what to do; then how to learn more. */
function errorText(error: unknown): string {
  if (error instanceof ConfigError && error.name === 'ConfigError') {
    const { issues, message } = error as ConfigError;
    const lines = message.split('\n').map((line, i) => `${issues[i]?.code ?? ''} ${line}`);
    return `${lines.join('\n')}\n`;
  }
  if (!(error instanceof RobustError))
    return `INTERNAL: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}\n`;
  return `${describeError(error)}\n`;
}

function errorJson(error: unknown): object {
  if (!(error instanceof RobustError)) return { code: 'INTERNAL', message: String(error) };
  const issues =
    error instanceof ConfigError && error.name === 'ConfigError' ? { issues: (error as ConfigError).issues } : {};
  return { ...errorToJson(error as RobustError), ...issues };
}

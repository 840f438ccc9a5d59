import { type ParseArgsOptionsConfig, parseArgs } from 'node:util';
import { didYouMean, RobustError, suggest } from '@robustmq/core/internal/cli';
import { type Call, type Command, type Flag, Flags } from './command.ts';

export const HELP: Flag = { short: 'h', help: 'Show help for this command' };

type Token = NonNullable<ReturnType<typeof parseArgs>['tokens']>[number];

export interface Parsed {
  readonly operands: readonly string[];
  readonly flags: Flags;
  readonly help: boolean;
}

/** Finds the command that the words begin with, longest name first. */
export function findCommand(
  words: readonly string[],
  commands: readonly Command[],
): { command: Command; rest: string[] } | undefined {
  for (const length of [2, 1]) {
    const name = words.slice(0, length).join(' ');
    const command = commands.find((candidate) => candidate.name === name);
    if (command !== undefined && words.length >= length) return { command, rest: words.slice(length) };
  }
  return undefined;
}

/** @throws USAGE with a suggestion */
export function parseArguments(command: Command, words: readonly string[]): Parsed {
  const flags: Command['flags'] = { ...command.flags, help: HELP };
  // strict mode would refuse a negative number as a value, and its errors make no suggestion
  const { tokens, positionals } = parseArgs({ args: words, options: optionsOf(flags), strict: false, tokens: true });
  const given = new Map<string, string[]>();
  for (const token of tokens) {
    if (token.kind !== 'option') continue;
    const { name, rawName, index, inlineValue } = token;
    const word = words[index] ?? '';
    const [written = ''] = word.split('=');
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined;
    // `-key` is a mistyped `--key`, and must not be read as `-k ey`
    if (flag === undefined || written !== rawName) throw unknownFlag(command, written, index, Object.keys(flags));
    const value = inlineValue ? word.slice(written.length + 1) : token.value;
    if (flag.value === undefined) {
      if (word !== written) throw usage(command, `--${name} takes no value`);
      given.set(name, []);
      continue;
    }
    if (value === undefined) throw usage(command, `--${name} needs a value: --${name} ${flag.value}`);
    // an unset variable leaves no word, and the flag would swallow one such as --dry-run
    if (!inlineValue && isFlagWord(value, flags))
      throw usage(
        command,
        `--${name} needs a value, but another flag follows it`,
        `If that is the value, write --${name}=${flag.value}`,
      );
    const before = given.get(name);
    if (before !== undefined && flag.repeatable !== true) throw usage(command, `--${name} is given twice`);
    given.set(name, [...(before ?? []), value]);
  }
  const help = given.delete('help');
  if (!help) checkOperands(command, tokens);
  return { operands: positionals, flags: new Flags(given), help };
}

export function usage(command: Command | undefined, message: string, hint?: string): RobustError {
  const more = `See: robust-server ${command === undefined ? '' : `${command.name} `}--help`;
  return new RobustError('USAGE', message, {
    hint: hint === undefined ? more : `${hint.replace(/([^.?])$/, '$1.')} ${more}`,
  });
}

/**
 * Whether a usage error may quote a word for which the command line has no place. Such a word may be a secret, as in
 * `-pSECRET`, so it is quoted only if it is a misspelling of a known name. Any other is named by its position.
 */
export function mayQuote(word: string, known: Iterable<string>): boolean {
  const meant = suggest(word, known);
  // a longer word may be the name with a value attached
  return meant !== undefined && word.length <= meant.length + 1;
}

/** @throws USAGE */
export function integerFlag({ flags }: Call, command: Command, name: string): number | undefined {
  const text = flags.get(name);
  if (text === undefined) return undefined;
  if (!/^[0-9]{1,15}$/.test(text)) throw usage(command, `--${name} can't be ${JSON.stringify(text)}`);
  return Number(text);
}

function optionsOf(flags: Command['flags']): ParseArgsOptionsConfig {
  return Object.fromEntries(
    Object.entries(flags).map(([name, { value, short }]) => [
      name,
      { type: value === undefined ? 'boolean' : 'string', ...(short !== undefined && { short }) },
    ]),
  );
}

function isFlagWord(word: string, flags: Command['flags']): boolean {
  return /^--[a-z]/.test(word) || Object.values(flags).some(({ short }) => short !== undefined && word === `-${short}`);
}

function unknownFlag(command: Command, written: string, index: number, names: readonly string[]): RobustError {
  const known = names.map((name) => `--${name}`);
  const what = mayQuote(written, known) ? `flag ${written}` : `such flag (${positionOf(command, index)})`;
  return usage(command, `${command.name} has no ${what}`, didYouMean(written, known));
}

function checkOperands(command: Command, tokens: readonly Token[]): void {
  const operands = tokens.filter(({ kind }) => kind === 'positional');
  const names = command.operands?.split(' ') ?? [];
  const min = names.filter((name) => !name.startsWith('[')).length;
  if (operands.length < min) throw usage(command, `${command.name} needs ${command.operands}`);
  const extra = operands[command.maxOperands ?? names.length];
  if (extra === undefined) return;
  const before = tokens[tokens.indexOf(extra) - 1];
  const flag = before?.kind === 'option' && [`--${before.name}`, command.flags[before.name]?.value ?? []].flat();
  const where = `${positionOf(command, extra.index)}${flag ? `, after ${flag.join(' ')}` : ''}`;
  const hint = `It takes ${command.operands ?? 'only flags'}`;
  throw usage(command, `${command.name} got an unexpected argument (${where})`, hint);
}

/** Counts as a shell does, so the command's name is included. */
function positionOf(command: Command, index: number): string {
  return `argument ${command.name.split(' ').length + index + 1}`;
}

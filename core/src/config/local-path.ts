import { sep } from 'node:path';

/**
 * Paths are used literally, without shell expansion. Detects shell syntax and other systems' path syntax, which must
 * not end up as a folder name.
 */
export function pathFlaw(path: string): { readonly message: string; readonly hint: string } | undefined {
  const found = FLAWS.find(({ pattern, posix = false }) => pattern.test(path) && (!posix || sep === '/'));
  return found && { message: found.message, hint: found.hint.replace('PATH', () => path) };
}

interface PathFlaw {
  readonly pattern: RegExp;
  /** Applies only where the path separator is a slash. */
  readonly posix?: true;
  readonly message: string;
  readonly hint: string;
}

const FLAWS: readonly PathFlaw[] = [
  {
    pattern: /^~/,
    message: 'begins with ~, which only a shell turns into the home directory',
    hint: 'Write the whole path, such as /srv/robust; for a folder that really has this name, write ./PATH',
  },
  {
    pattern: /\$[({]|(^|[/\\])\$[A-Za-z_]|%[A-Za-z_]+%|\{\{/,
    message: 'has a variable that is not expanded',
    hint: `Write the whole path, or \${NAME} in the configuration file; if a folder really has this name, rename it`,
  },
  {
    // `"C:\temp"` has a tab in it
    // biome-ignore lint/suspicious/noControlCharactersInRegex: it is what is looked for
    pattern: /[\0-\x1F]/,
    message: 'has a control character: in double quotes \\ begins an escape',
    hint: 'Use single quotes, or / between folders',
  },
  {
    pattern: /^[a-z][a-z0-9+.-]+:\/\//i,
    message: 'is a URL, not a path',
    hint: 'Write the path of a local file or folder',
  },
  {
    pattern: /\\/,
    posix: true,
    message: 'is a Windows path',
    hint: 'Use / between folders, and no drive letter',
  },
];

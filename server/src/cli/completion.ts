import type { Command, Flag } from './command.ts';
import { HELP } from './parse.ts';

export const SHELLS = ['bash', 'zsh', 'fish'] as const;
export type Shell = (typeof SHELLS)[number];

/** Generates the completion script for a shell. */
export function completion(shell: Shell, commands: readonly Command[]): string {
  return { bash, zsh, fish }[shell](commands);
}

function bash(commands: readonly Command[]): string {
  const cases = commands.map((command) => {
    const valued = flagsOf(command).filter(([, { value }]) => value !== undefined);
    const values = valued.map(([name, flag]) => {
      const kind = { FILE: '_robust_server_paths -f', DIR: '_robust_server_paths -d' }[flag.value ?? ''] ?? ':';
      return `        ${spellings(name, flag).join(' | ')}) ${kind}; return ;;\n`;
    });
    const words = [...choicesOf(command), ...flagsOf(command).map(([name]) => `--${name}`)].join(' ');
    return `    '${command.name}')
      case $before in
${values.join('')}      esac
      choices='${words}' ;;
`;
  });
  const groups = [...groupsOf(commands)].map(([group, members]) => `    ${group}) choices='${members.join(' ')}' ;;\n`);
  return `# Completion for bash. In ~/.bashrc: source <(robust-server completion bash)
_robust_server_paths() {
  compopt -o filenames
  mapfile -t COMPREPLY < <(compgen "$1" -- "$word")
}
_robust_server() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD - 1]} verb=\${COMP_WORDS[1]} choices=
  case $verb in
${groups.join('')}  esac
  if ((COMP_CWORD == 1)); then
    choices='${[...firstWords(commands).keys()].join(' ')}'
  elif ((COMP_CWORD > 2)) || [ -z "$choices" ]; then
    [ -z "$choices" ] || verb+=" \${COMP_WORDS[2]}"
    choices=
    case $verb in
${indented(cases.join(''))}    esac
  fi
  mapfile -t COMPREPLY < <(compgen -W "$choices" -- "$word")
}
complete -F _robust_server robust-server
`;
}

function zsh(commands: readonly Command[]): string {
  const described = (entries: Iterable<readonly [string, string]>): string =>
    [...entries].map(([name, summary]) => quoted(`${name}:${summary}`)).join(' ');
  const groups = [...groupsOf(commands)].map(([group, members]) => {
    const own = members.map((member) => [member, summaryOf(commands, `${group} ${member}`)] as const);
    return `    ${group}) choices=(${described(own)}) ;;\n`;
  });
  const cases = commands.map((command) => {
    const flags = flagsOf(command).map(([name, flag]) => {
      const action = { FILE: '_files', DIR: '_files -/' }[flag.value ?? ''] ?? ' ';
      const text = `[${flag.help.replace(/[[\]\\:]/g, '\\$&')}]${flag.value === undefined ? '' : `:${flag.value}:${action}`}`;
      const all = spellings(name, flag);
      if (flag.repeatable === true) return all.map((each) => quoted(`*${each}${text}`)).join(' ');
      return all.map((each) => quoted(`(${all.join(' ')})${each}${text}`)).join(' ');
    });
    const choices = choicesOf(command);
    if (command.operands !== undefined)
      flags.push(quoted(`*:${command.operands}:${choices.length > 0 ? `(${choices.join(' ')})` : '()'}`));
    return `    '${command.name}') _arguments ${flags.join(' ')} ;;\n`;
  });
  return `#compdef robust-server
# Completion for zsh. In ~/.zshrc, after compinit: source <(robust-server completion zsh)
_robust_server() {
  local verb=$words[2]
  local -a choices=()
  case $verb in
${groups.join('')}  esac
  if ((CURRENT == 2)); then
    choices=(${described(firstWords(commands))})
    _describe command choices
    return
  fi
  if (($#choices > 0)); then
    if ((CURRENT == 3)); then
      _describe command choices
      return
    fi
    verb+=" $words[3]"
    shift words
    ((CURRENT--))
  fi
  shift words
  ((CURRENT--))
  case $verb in
${cases.join('')}  esac
}
if [ "$funcstack[1]" = _robust_server ]; then _robust_server "$@"; else compdef _robust_server robust-server; fi
`;
}

function fish(commands: readonly Command[]): string {
  const lines = [...firstWords(commands)].map(
    ([word, summary]) => `complete -c robust-server -n '__robust_server_said ""' -a ${word} -d ${quoted(summary)}`,
  );
  for (const command of commands) {
    const [group = '', member] = command.name.split(' ');
    if (member !== undefined)
      lines.push(
        `complete -c robust-server -n '__robust_server_said ${group}' -a ${member} -d ${quoted(command.summary)}`,
      );
    const here = `complete -c robust-server -n '__robust_server_does "${command.name}"'`;
    for (const choice of choicesOf(command)) lines.push(`${here} -a ${choice}`);
    for (const [name, { short, value, help }] of flagsOf(command)) {
      const kind = { FILE: ' -r -F', DIR: " -x -a '(__fish_complete_directories)'" }[value ?? ''] ?? ' -x';
      lines.push(
        `${here} -l ${name}${short === undefined ? '' : ` -s ${short}`}${value === undefined ? '' : kind} -d ${quoted(help)}`,
      );
    }
  }
  return `# Completion for fish: robust-server completion fish > ~/.config/fish/completions/robust-server.fish
function __robust_server_said
    set -l said (commandline -opc)[2..]
    test "$said" = "$argv"
end
function __robust_server_does
    set -l said (commandline -opc)[2..]
    string match -q -- "$argv *" "$said "
end
complete -c robust-server -f
${lines.join('\n')}
`;
}

function flagsOf(command: Command): readonly (readonly [string, Flag])[] {
  return [...Object.entries(command.flags), ['help', HELP]];
}

/** The allowed values of an operand that is written as a list of choices, such as `bash|zsh|fish`. */
function choicesOf({ operands = '' }: Command): readonly string[] {
  return /^[a-z]+(\|[a-z]+)+$/.test(operands) ? operands.split('|') : [];
}

/** The subcommands of two-word commands, by first word. */
function groupsOf(commands: readonly Command[]): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const { name } of commands) {
    const [group = '', member] = name.split(' ');
    if (member !== undefined) groups.set(group, [...(groups.get(group) ?? []), member]);
  }
  return groups;
}

function firstWords(commands: readonly Command[]): Map<string, string> {
  const groups = groupsOf(commands);
  return new Map(
    commands.map(({ name, summary }) => {
      const [first = ''] = name.split(' ');
      return [first, groups.get(first)?.join(', ') ?? summary];
    }),
  );
}

function summaryOf(commands: readonly Command[], name: string): string {
  return commands.find((command) => command.name === name)?.summary ?? '';
}

function spellings(name: string, { short }: Flag): readonly string[] {
  return short === undefined ? [`--${name}`] : [`-${short}`, `--${name}`];
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

function indented(text: string): string {
  return text.replace(/^(?=.)/gm, '  ');
}

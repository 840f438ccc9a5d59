import { VERSION } from '../version.ts';
import type { Command } from './command.ts';
import { exitCodes } from './help.ts';

/** Generates the man page in roff. */
export function manPage(commands: readonly Command[]): string {
  return `.TH ROBUST-SERVER 1 "" "RobustMQ ${VERSION}"
.SH NAME
robust-server \\- one message broker for many protocols
.SH SYNOPSIS
.B robust-server
.I COMMAND
.RI [ flags ]
.SH DESCRIPTION
Starts a node, or manages a running one through its Admin API.
Settings are described by
.BR "robust-server config schema" ,
error codes by
.BR "robust-server explain" .
.SH COMMANDS
${commands.map(section).join('')}.SH EXIT STATUS
${exitCodes()
  .map(([code, words]) => `.TP\n${code}\n${escaped(words)}\n`)
  .join('')}.SH ENVIRONMENT
.TP
.B ROBUST_ADMIN_URL
The node that commands connect to; same as \\-\\-admin
.TP
.B ROBUST_BROKERS__KAFKA__PORT
and any other setting: two underscores between levels, one between the words of a name
`;
}

function section({ name, summary, operands, flags, notes = [] }: Command): string {
  const entries = Object.entries(flags).map(([flag, { short, value, help }]) => {
    const names = `${short === undefined ? '' : `-${short}, `}--${flag}`;
    return `.TP\n.BI ${inQuotes(names)}${value === undefined ? '' : ` ${inQuotes(` ${value}`)}`}\n${escaped(help)}\n`;
  });
  const synopsis = `.SS ${inQuotes(`robust-server ${name}${operands === undefined ? '' : ` ${operands}`}`)}\n`;
  return `${synopsis}${escaped(summary)}\n${notes.map((note) => `.PP\n${escaped(note)}\n`).join('')}${entries.join('')}`;
}

function inQuotes(text: string): string {
  return `"${escaped(text).replaceAll('"', '""')}"`;
}

/** Escapes text for roff, which treats a line that begins with a dot or an apostrophe as a formatting command. */
function escaped(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^(?=[.'])/gm, '\\&');
}

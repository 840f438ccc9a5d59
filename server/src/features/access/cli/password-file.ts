import { decodeText } from '@robustmq/core/internal/config';
import type { Command } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';

/** The first line of the file. @throws USAGE if no client could send the password as it would be stored */
export function passwordIn(command: Command, file: Uint8Array): string {
  const [password = ''] = decodeText(file).split(/\r?\n/, 1);
  if (/[\uFFFD\0]/.test(password)) throw usage(command, 'the password file is not UTF-8 text', 'Save it as UTF-8');
  return password;
}

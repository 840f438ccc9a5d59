import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { Call, Command } from './command.ts';
import { usage } from './parse.ts';

/** Reads a file that the command line names, or standard input for `-`. */
export function readInput(io: Call['io'], command: Command, file: string): Promise<Uint8Array> {
  return (file === '-' ? buffer(io.stdin) : readFile(resolve(io.cwd, file))).catch((error) => {
    throw usage(command, `${file} can't be read: ${error.code}`);
  });
}

/**
 * `npm create robust-engine my-engine` generates a package with an engine that already passes the conformance suite.
 */
import { resolve } from 'node:path';
import { parseArguments, USAGE } from './arguments.ts';
import { CreateError } from './create-error.ts';
import { DEFAULT_KIND, kindNamed } from './kinds.ts';
import { writeEngine } from './write-engine.ts';

/** @returns the exit code: 0, or 2 with one line that says what is wrong. */
export function main(args: readonly string[], cwd: string): number {
  try {
    const options = parseArguments(args);
    if (options === 'help') {
      console.log(USAGE);
      return 0;
    }
    const { name, kind = DEFAULT_KIND, dir = `robust-engine-${name}`, packages } = options;
    writeEngine(name, kindNamed(kind), resolve(cwd, dir), packages === undefined ? undefined : resolve(cwd, packages));
    console.log(nextSteps(name, dir));
    return 0;
  } catch (error) {
    if (!(error instanceof CreateError)) throw error;
    console.error(`create-robust-engine: ${error.message}${error.hint === undefined ? '' : `\n${error.hint}`}`);
    return 2;
  }
}

function nextSteps(name: string, folder: string): string {
  return `robust-engine-${name} is in ${folder}. Next:

  cd ${folder}
  npm install
  npm run conformance

Then read src/index.ts. For an introduction, see "Write an engine" in RobustMQ's guide.
robust-server --help prints where the guide is.`;
}

import { fileURLToPath } from 'node:url';
import { loadSubject, type Subject } from '@robustmq/conformance';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Correct engines by name, with the path to import. Any failure on one of these is a false positive. */
export const SOUND: Readonly<Record<string, string>> = {
  'sound/memory': './engines/memory',
  'sound/one-file': './conformance/mutants/one-file/one-file.ts',
  'sound/local-file': './engines/local-file',
  // the template for new authors, and engines written from the guide alone
  'sound/template': './create-robust-engine/template/src/index.ts',
  'sound/level': './examples/robust-engine-level',
  'sound/sqlite': './examples/robust-engine-sqlite',
};

/** Loads the engine with the URL that a child process imports. Without it, the kill checks cannot run. */
export async function soundSubject(name: string): Promise<Subject> {
  const path = SOUND[name];
  if (path === undefined) throw new Error(`there is no engine ${name}, and no mutant`);
  return await loadSubject(path, { cwd: ROOT });
}

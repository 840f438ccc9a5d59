import { fileURLToPath } from 'node:url';
import { loadSubject, type Subject } from '@robustmq/conformance';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Correct engines by name, with the path to import. Any failure on one of these is a false positive. */
export const CORRECT_ENGINES: Readonly<Record<string, string>> = {
  'sound/memory': './engines/memory',
  'sound/one-file': './conformance/mutants/one-file/one-file.ts',
  'sound/local-file': './engines/local-file',
  // the template for new authors, and engines written from the guide alone
  'sound/template': './create-robust-engine/template/src/index.ts',
  'sound/level': './examples/robust-engine-level',
  'sound/sqlite': './examples/robust-engine-sqlite',
};

/**
 * Loads a correct engine, including the URL that a child process imports. The kill checks cannot run without that URL.
 */
export async function loadCorrectEngine(name: string): Promise<Subject> {
  const path = CORRECT_ENGINES[name];
  if (path === undefined) throw new Error(`there is no engine or mutant named ${name}`);
  return await loadSubject(path, { cwd: ROOT });
}

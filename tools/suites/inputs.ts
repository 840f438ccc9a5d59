/** Decides which files of the repository a step depends on. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { SUITES } from './parts.ts';
import { ALL, type Step } from './plans.ts';

export const ROOT: string = join(import.meta.dirname, '../..');

/** Only the steps that depend on every file read these. The definition of a step is part of its hash by itself. */
const BOOKKEEPING = /^(CHANGELOG\.md|tools\/suites\/((parts|plans|long-in-ci)\.ts|times\.json))$/;
/** A test that shares its folder with those of other steps. */
const SHARED_FOLDER_TEST = /^(?!examples\/|.*\/template)(.+\/test\/.+|test\/(?!released\/)[^/]+\/[^/]+)\.test\.ts$/;

const LISTED: readonly string[] = [...new Set(ALL.flatMap((step) => inputsOf(step) ?? []))];

/** The paths whose change makes the step run again. A path that no step lists is an input of all. */
export function inputsAmong(paths: readonly string[], step: Step): readonly string[] {
  const inputs = inputsOf(step);
  if (inputs === undefined) return paths;
  const files = new Set(filesOf(step));
  return paths.filter((path) => {
    if (files.has(path)) return true;
    if (BOOKKEEPING.test(path) || SHARED_FOLDER_TEST.test(path)) return false;
    if (path.endsWith('.md')) return inputs.includes('docs');
    return isIn(inputs, path) || !isIn(LISTED, path);
  });
}

export function filesOf({ files = [], except = [] }: Step): readonly string[] {
  return globSync([...files], { cwd: ROOT, exclude: [...except] }).sort();
}

function inputsOf(step: Step): readonly string[] | undefined {
  const { inputs } = SUITES[step.suite];
  return inputs && [...inputs, ...(step.inputs ?? [])];
}

function isIn(folders: readonly string[], path: string): boolean {
  return folders.some((folder) => path.startsWith(`${folder}/`));
}

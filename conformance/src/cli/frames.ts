import { existsSync, realpathSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Picks the stack frames that are most useful to an engine's author: those in the engine's own package, installed or
 * not; otherwise those in its dependencies; otherwise the suite's, which at least show the call. `engine` is the URL of
 * the engine's module.
 */
export function relevantFrames(error: Error, engine: string | undefined): string[] {
  const frames = [...new Set(chainOf(error).flatMap((each) => dropCallerFrames(framesOf(each))))].filter(
    (frame) => !RUNTIME_FRAMES.test(frame),
  );
  const own = engine === undefined ? undefined : packageOf(engine);
  const kinds = [
    (frame: string) => own !== undefined && isInFolder(own, frame) && !isOurs(frame),
    (frame: string) => !frame.includes('/node_modules/') && !isOurs(frame),
    (frame: string) => !isOurs(frame) && !TOOL_FRAMES.test(frame),
    (frame: string) => isInFolder(SUITE_FOLDER, frame) && !ASSERTION_FRAMES.test(frame),
  ];
  return (
    kinds
      .map((is) => frames.filter(is))
      .find((lines) => lines.length > 0)
      ?.slice(0, 3) ?? []
  );
}

const RUNTIME_FRAMES = /node:|\(native\)|<anonymous>|^async Promise\./;
/** Test tooling. */
const TOOL_FRAMES = /\/node_modules\/(@?vitest|fast-check|mocha|jest[^/]*)\//;
const RUNNER_FRAMES = /\/(run-check|scorecard|suite|cli\/\w+|cli\/command-child)\.[jt]s:/;
const ASSERTION_FRAMES = /\/expect\.[jt]s:/;

/**
 * The actual folders of this package and of the core it uses, so that another project's `core/src` is not mistaken for
 * ours.
 */
const SUITE_FOLDER = packageOf(import.meta.url);
const CORE_FOLDER = packageOf(import.meta.resolve('@robustmq/core'));

/** Drops the frames of whatever started the suite, such as a test, since they did not cause the error. */
function dropCallerFrames(frames: readonly string[]): readonly string[] {
  const start = frames.findIndex((frame) => isInFolder(SUITE_FOLDER, frame) && RUNNER_FRAMES.test(frame));
  return start < 0 ? frames : frames.slice(0, start);
}

function isOurs(frame: string): boolean {
  return (
    isInFolder(SUITE_FOLDER, frame) ||
    isInFolder(CORE_FOLDER, frame) ||
    /\/node_modules\/(@robustmq\/(core|conformance)|robustmq\/built)\//.test(frame)
  );
}

/** Packages installed inside a package's folder do not count as part of it. */
function isInFolder(folder: string, frame: string): boolean {
  const at = frame.indexOf(`${folder}${sep}`);
  return at >= 0 && !frame.slice(at + folder.length).includes('/node_modules/');
}

/**
 * The folder of the nearest package.json, or else the file's folder. Symbolic links are resolved, as in stack frames.
 */
function packageOf(url: string): string {
  const path = fileURLToPath(url);
  const folder = dirname(existsSync(path) ? realpathSync(path) : path);
  for (let at = folder; dirname(at) !== at; at = dirname(at)) if (existsSync(join(at, 'package.json'))) return at;
  return folder;
}

function chainOf(error: Error): Error[] {
  const chain: Error[] = [];
  for (let at: unknown = error; at instanceof Error && !chain.includes(at); at = at.cause) chain.push(at);
  return chain;
}

/** Each frame is `function (path:line:column)` or just the path. File URLs are converted to paths. */
function framesOf({ stack = '' }: Error): string[] {
  return [...stack.matchAll(/^ {4}at (.*)$/gm)].map(([, frame = '']) =>
    frame.replace(/file:\/\/\S*?(?=:\d+:\d+\)?$)/, (url) => fileURLToPath(url)),
  );
}

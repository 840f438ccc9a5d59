import type { Json } from '../draft.ts';
import { type Environment, expand } from '../variables.ts';

const USUAL_NAMES = ['', 'ROBUST_', 'ROBUSTMQ_', 'MQ_', 'BROKER_'].flatMap((prefix) =>
  ['PASSWORD', 'ADMIN_PASSWORD', 'ADMIN_PASS', 'ADMIN_PW'].map((name) => prefix + name),
);
const MAX_GUESSED_NAMES = 50;
const MAX_VARIED_NAMES = 6;

/**
 * The texts that 0.1.1 and earlier may have used as the admin's password: `written` with any of its variables missing,
 * and references to the variables that may have been meant for it.
 */
export function unexpandedForms(written: Json | undefined, env: Environment): string[] {
  const likely = Object.keys(env).filter((name) => /pass|pw$|secret|admin/i.test(name));
  const guesses = [...USUAL_NAMES, ...likely.slice(0, MAX_GUESSED_NAMES)].map((name) => `\${${name}}`);
  if (typeof written !== 'string') return guesses;
  const names = [...new Set(expand([], written, {}).names)].slice(0, MAX_VARIED_NAMES);
  let environments = [env];
  for (const name of names) environments = environments.flatMap((one) => [one, { ...one, [name]: undefined }]);
  const otherDialects = names.flatMap((name) => [`\${${name}}`, `$${name}`, `$(${name})`]);
  return [written, ...environments.map((one) => expand([], written, one).value), ...otherDialects, ...guesses];
}

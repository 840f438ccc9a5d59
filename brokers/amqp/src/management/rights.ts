/** The three rights of a RabbitMQ permission. */

export const RIGHTS = ['configure', 'write', 'read'] as const;
export type Right = (typeof RIGHTS)[number];
export type Patterns = Readonly<Record<Right, string>>;

const MATCHES_EVERYTHING = /^\^?\.[*+]\$?$/;

export function matchesEverything(pattern: string): boolean {
  return MATCHES_EVERYTHING.test(pattern);
}

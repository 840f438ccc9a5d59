import { ADMIN_TAG } from './accounts.ts';
import { matchesEverything, type Right } from './rights.ts';

interface WidenedPermission {
  readonly user: string;
  readonly vhost?: string;
  /** Set for a topic permission. */
  readonly exchange?: string;
  readonly right: Right | 'tags';
  readonly from: string;
  readonly to: string;
}

export interface Overwrites {
  /** Includes users that were deleted earlier. */
  readonly createdUsers?: readonly string[];
  readonly replacedPasswords?: readonly string[];
  /** Includes each changed pattern that is not clearly narrower. */
  readonly widenedPermissions?: readonly WidenedPermission[];
}

/** The access that an import has given beyond what was there. Each method returns a suffix for the audit line. */
export class Overwritten {
  /** For each user that this import has created, whether its name already had permissions that could be widened. */
  readonly newUsers: Map<string, boolean> = new Map();
  readonly #passwords: string[] = [];
  readonly #permissions: WidenedPermission[] = [];

  password(user: string): string {
    this.#passwords.push(user);
    return ', replacing its password';
  }

  rights(changes: readonly WidenedPermission[]): string {
    const widened = changes.filter((change) => this.newUsers.get(change.user) !== false && mayWiden(change));
    this.#permissions.push(...widened);
    return widened.length === 0 ? '' : `, widening ${widened.map(({ right }) => right).join(' and ')}`;
  }

  report(): Overwrites {
    return {
      ...(this.newUsers.size > 0 && { createdUsers: [...this.newUsers.keys()].sort() }),
      ...(this.#passwords.length > 0 && { replacedPasswords: this.#passwords.toSorted() }),
      ...(this.#permissions.length > 0 && { widenedPermissions: this.#permissions }),
    };
  }
}

function mayWiden({ exchange, right, from, to }: WidenedPermission): boolean {
  if (to === from || (exchange === undefined && (to === '' || to === '^$'))) return false;
  if (right === 'tags') {
    const had = from.split(',');
    return !had.includes(ADMIN_TAG) && to.split(',').some((tag) => !had.includes(tag));
  }
  if (matchesEverything(from)) return false;
  // a literal prefix covers the patterns that extend it, unless they have alternatives or repeat its last character
  const prefix = /^(\^(?:[\w-]|\\\.)+)(?:\.\*)?$/.exec(from)?.[1];
  return prefix === undefined || !to.startsWith(prefix) || /^[*?{]|\|/.test(to.slice(prefix.length));
}

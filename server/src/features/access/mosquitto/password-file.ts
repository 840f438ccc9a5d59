/** mosquitto's `password_file`: one `USER:HASH` per line. */
import type { ImportedUser, PasswordHash } from '@robustmq/broker-common/internal/access';
import { IMPORT_LIMITS } from '../access-json.ts';
import { type Finding, linesOf, quoted, trimBlanks } from './lines.ts';

type Credential = Pick<ImportedUser, 'password' | 'passwordHash'>;

export interface PasswordEntry extends Credential {
  readonly line: number;
  readonly name: string;
}

export interface PasswordFile {
  readonly entries: readonly PasswordEntry[];
  /** Also of users whose lines were skipped. */
  readonly names: readonly string[];
  readonly findings: readonly Finding[];
}

/** @param allowsPlainText whether a value that is not a hash is a password, as for `mosquitto_passwd -U` */
export function parsePasswordFile(bytes: Uint8Array, allowsPlainText: boolean): PasswordFile {
  const findings: Finding[] = [];
  const skip = (line: number, message: string): unknown =>
    findings.push({ file: 'passwords', line, kind: 'skipped', message });
  const byName = new Map<string, { readonly line: number; readonly value: string }[]>();
  for (const { line, text } of linesOf(bytes)) {
    const colon = text.indexOf(':');
    if (colon < 1) skip(line, 'the line is not USER:PASSWORD');
    else if (/[\uFFFD\0]/.test(text)) skip(line, 'the line is not UTF-8');
    else if (colon > IMPORT_LIMITS.characters) skip(line, 'the user name is too long');
    else {
      const name = trimBlanks(text.slice(0, colon));
      const same = byName.get(name) ?? [];
      same.push({ line, value: trimBlanks(text.slice(colon + 1)) });
      byName.set(name, same);
    }
  }
  const entries: PasswordEntry[] = [];
  for (const [name, same] of byName) {
    const [{ line, value } = { line: 0, value: '' }] = same;
    // which line counts depends on mosquitto's version, and the other may hold a revoked password
    const credential = same.some((other) => other.value !== value)
      ? 'it is listed with different passwords. Keep one line'
      : credentialOf(value, allowsPlainText);
    if (typeof credential !== 'string') entries.push({ line, name, ...credential });
    else for (const each of same) skip(each.line, `user ${quoted(name)}: ${credential}`);
  }
  return { entries, names: [...byName.keys()], findings };
}

/** @returns the problem, if the value is unusable */
function credentialOf(value: string, allowsPlainText: boolean): Credential | string {
  if (value === '') return 'it has no password';
  if (value.length > IMPORT_LIMITS.characters)
    return `the password has more than ${IMPORT_LIMITS.characters} characters`;
  // mosquitto ignores anything after a second colon
  const passwordHash = hashOf(trimBlanks(value.split(':', 1)[0] ?? ''));
  if (passwordHash !== undefined) return { passwordHash };
  // a damaged or foreign hash must never become the password itself
  if (/\$[\w-]+\$.*\$|^\$(6|7|2[aby]|argon2\w*)\$|^\{\w+\}|^PBKDF2\$/.test(value))
    return "the hash is damaged, or is not one of mosquitto's $6$, $7$ and $argon2id$";
  if (allowsPlainText) return { password: value };
  return 'the password is not hashed, so mosquitto ignores it. To import it, add --plain-text';
}

//   $6$SALT$HASH    $7$ITERATIONS$SALT$HASH    $argon2id$v=19$m=KIB,t=ITERATIONS,p=LANES$SALT$HASH
function hashOf(value: string): PasswordHash | undefined {
  const [, head, salt, hash] = /^\$(.+)\$([A-Za-z0-9+/]+={0,2})\$([A-Za-z0-9+/]+={0,2})$/.exec(value) ?? [];
  if (head === undefined || salt === undefined || hash === undefined) return undefined;
  if (head === '6') return { algorithm: 'sha512-password-salt', salt, hash };
  const [, iterations] = /^7\$(\d{1,10})$/.exec(head) ?? [];
  if (iterations !== undefined) return { algorithm: 'pbkdf2-sha512', salt, hash, iterations: Number(iterations) };
  const [, m, t, p] = /^argon2id\$v=19\$m=(\d{1,10}),t=(\d{1,10}),p=(\d{1,10})$/.exec(head) ?? [];
  if (m === undefined) return undefined;
  return { algorithm: 'argon2id', salt, hash, iterations: Number(t), memoryKiB: Number(m), parallelism: Number(p) };
}

/**
 * mosquitto's `acl_file`:
 *
 *     user NAME
 *     topic [read|write|readwrite|deny] FILTER      for the last user named, or before that for anonymous clients
 *     pattern [read|write|readwrite|deny] FILTER    for all clients, with %u and %c
 */
import { topicFilterProblem } from '@robustmq/broker-common/internal/topics';
import { IMPORT_LIMITS } from '../access-json.ts';
import { type Finding, linesOf, quoted, trimBlanks } from './lines.ts';

const ACCESS_TYPES = ['read', 'write', 'readwrite', 'deny'] as const;

export interface AclEntry {
  readonly line: number;
  readonly access: (typeof ACCESS_TYPES)[number];
  readonly filter: string;
}

export interface AclFile {
  readonly anonymous: readonly AclEntry[];
  /** `line` is that of the first `user` line. */
  readonly users: ReadonlyMap<string, { readonly line: number; readonly entries: readonly AclEntry[] }>;
  readonly patterns: readonly AclEntry[];
  readonly findings: readonly Finding[];
}

/**
 * An unreadable line is an error, never skipped: it may be a deny rule, or a `user` line without which the lines after
 * it would go to the wrong user.
 */
export function parseAclFile(bytes: Uint8Array): AclFile {
  const anonymous: AclEntry[] = [];
  const users = new Map<string, { readonly line: number; readonly entries: AclEntry[] }>();
  const patterns: AclEntry[] = [];
  const findings: Finding[] = [];
  let section = anonymous;
  for (const { line, text } of linesOf(bytes)) {
    const fail = (message: string): unknown => findings.push({ file: 'acl', line, kind: 'error', message });
    const [keyword = ''] = text.split(/[ \t]/, 1);
    const rest = trimBlanks(text.slice(keyword.length));
    // the line is not quoted, in case this is the password file
    if (/[\uFFFD\0]/.test(text)) fail('the line is not UTF-8');
    else if (/[\p{Z}\p{C}]/u.test(keyword)) fail('the first word has an invisible character, such as a no-break space');
    else if (!['user', 'topic', 'pattern'].includes(keyword)) fail('a line must begin with user, topic, pattern or #');
    else if (rest === '') fail(`${keyword} needs a name`);
    else if (/\p{Cc}/u.test(rest)) fail('the line has a tab or control character');
    else if (rest.length > IMPORT_LIMITS.characters)
      fail(`the line has more than ${IMPORT_LIMITS.characters} characters`);
    else if (keyword === 'user') {
      const user = users.get(rest) ?? { line, entries: [] };
      users.set(rest, user);
      section = user.entries;
    } else {
      const entry = entryOf(line, rest);
      if (typeof entry === 'string') fail(entry);
      else (keyword === 'topic' ? section : patterns).push(entry);
    }
  }
  return { anonymous, users, patterns, findings };
}

/** @returns the problem, if the line is invalid */
function entryOf(line: number, text: string): AclEntry | string {
  const space = text.indexOf(' ');
  const word = space < 0 ? 'readwrite' : text.slice(0, space);
  const access = ACCESS_TYPES.find((type) => type === word);
  if (access === undefined)
    return `${quoted(word)} is not one of ${ACCESS_TYPES.join(', ')}. A topic with a space needs one of them before it`;
  const filter = trimBlanks(text.slice(space + 1));
  const problem = topicFilterProblem(filter);
  if (problem === undefined) return { line, access, filter };
  return `the topic ${quoted(filter)} ${problem}${filter.includes(' #') ? '. A comment needs a line of its own' : ''}`;
}

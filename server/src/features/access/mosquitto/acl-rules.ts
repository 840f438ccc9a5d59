/**
 * Translates mosquitto's ACL into access rules for users with the role `none`. mosquitto takes the first match among a
 * client's own denials, its own grants, the patterns' denials and the patterns' grants. Here any denial wins. Where the
 * two cannot agree, the rules grant less and a finding says so.
 */

import type { Rule } from '@robustmq/broker-common/internal/access';
import { filterCovers, filtersMeet, mayNameTopic, topicFilterProblem } from '@robustmq/broker-common/internal/topics';
import { IMPORT_LIMITS } from '../access-json.ts';
import { userProblem } from '../rule-problem.ts';
import type { AclEntry, AclFile } from './acl-file.ts';
import { type Finding, quoted } from './lines.ts';

const ANONYMOUS = 'anonymous';
const EVERYONE = '*';
const PLACEHOLDER = /%[uc]/;

const OPERATIONS = { read: ['read'], write: ['write'], readwrite: ['read', 'write'], deny: ['all'] } as const;

/** First levels that are ordinary names in mosquitto. */
const RESERVED: ReadonlyMap<string | undefined, string> = new Map([
  ['$delayed', '$delayed/SECONDS/NAME delays a message here, and the rules for NAME apply'],
  ['$queue', 'names under $queue are reserved here'],
]);

export interface AclRules {
  /** Without duplicates. Denials come first, so that an interrupted import has granted nothing extra. */
  readonly rules: readonly Rule[];
  readonly findings: readonly Finding[];
}

export interface AclUsers {
  /** The names in the password file. */
  readonly names: Iterable<string>;
  /** Skipped users, whose names may belong to someone else here. They get their denials but not their grants. */
  readonly withheld: ReadonlySet<string>;
  /** Patterns grant only to the users in the files, and to anonymous clients. Their denials always apply to all. */
  readonly limitsPatterns?: boolean;
}

export function rulesOfAcl(acl: AclFile, { names, withheld, limitsPatterns = false }: AclUsers): AclRules {
  const translation = new Translation(acl.patterns, limitsPatterns);
  translation.addClient(ANONYMOUS, acl.anonymous);
  for (const name of new Set([...acl.users.keys(), ...names])) {
    const entries = acl.users.get(name)?.entries ?? [];
    const problem = userProblem(name);
    if (problem !== undefined) for (const { line } of entries) translation.report(line, 'skipped', problem.message);
    else if (name === ANONYMOUS || name === EVERYONE)
      for (const { line } of entries)
        translation.report(
          line,
          'skipped',
          `mosquitto takes the user ${name} literally, and that name is reserved here`,
        );
    else translation.addClient(name, entries, withheld.has(name));
  }
  const all = [acl.anonymous, acl.patterns, ...[...acl.users.values()].map(({ entries }) => entries)].flat();
  for (const { line, filter } of all) {
    const meaning = RESERVED.get(filter.split('/', 1)[0]);
    if (meaning !== undefined) translation.report(line, 'note', `this line has no effect: ${meaning}`);
  }
  return translation.result();
}

class Translation {
  readonly #patterns: readonly AclEntry[];
  readonly #rules = new Map<string, Rule>();
  readonly #findings: Finding[] = [];
  readonly #limitsPatterns: boolean;

  constructor(patterns: readonly AclEntry[], limitsPatterns: boolean) {
    this.#limitsPatterns = limitsPatterns;
    this.#patterns = patterns;
    for (const pattern of patterns) if (!limitsPatterns || isDenial(pattern)) this.#add(EVERYONE, pattern);
    this.#noteOverruled(patterns, patterns.filter(isDenial).filter(beginsWithWildcard), isDollarTopic);
  }

  addClient(user: string, written: readonly AclEntry[], isWithheld = false): void {
    const own = written.flatMap((entry) => this.#portable(user, entry, isWithheld));
    for (const entry of own) this.#add(user, entry);
    const denials = this.#patterns.filter(isDenial).map((pattern) => ({ ...pattern, filter: reach(pattern, user) }));
    this.#noteOverruled(own, denials, (grant, denial) => filtersMeet(grant.filter, denial.filter));
    this.#noteOverruled([...own, ...this.#patterns], own.filter(isDenial).filter(beginsWithWildcard), isDollarTopic);
    for (const pattern of this.#patterns) {
      const hasName = pattern.filter.includes('%u');
      if (isDenial(pattern)) {
        if (hasName && /[/+#]/.test(user))
          this.report(
            pattern.line,
            'note',
            `for the user ${quoted(user)}, %u in this denial also matches any one level`,
          );
        continue;
      }
      // mosquitto has no %u for an anonymous client, and applies no pattern to a name with a wildcard
      if (user === ANONYMOUS ? hasName : /[+#]/.test(user) && !hasName) {
        if (!this.#limitsPatterns) this.#cancel(user, pattern, own);
      } else if (isWithheld || /[+#]/.test(user)) continue;
      else if (hasName && user.includes('/')) this.#spellOut(user, pattern);
      else if (this.#limitsPatterns) this.#add(user, pattern);
    }
  }

  report(line: number, kind: Finding['kind'], message: string): void {
    this.#findings.push({ file: 'acl', line, kind, message });
  }

  result(): AclRules {
    const rules = [...this.#rules.values()];
    const withEffect = (wanted: Rule['effect']): Rule[] => rules.filter(({ effect }) => effect === wanted);
    return { rules: [...withEffect('deny'), ...withEffect('allow')], findings: this.#findings };
  }

  /** A `topic` line as it can be imported, if at all. */
  #portable(user: string, entry: AclEntry, isWithheld: boolean): AclEntry[] {
    const { line, filter } = entry;
    if (isWithheld && !isDenial(entry)) {
      this.report(line, 'skipped', `user ${quoted(user)} is not imported, so it gets no permissions`);
      return [];
    }
    if (!PLACEHOLDER.test(filter)) return [entry];
    const why = 'mosquitto takes %u and %c literally in a topic line, which a rule cannot do';
    if (!isDenial(entry)) {
      this.report(line, 'skipped', `${why}. To have them replaced, use a pattern line`);
      return [];
    }
    this.report(line, 'note', `${why}. All of ${quoted(widened(filter))} is denied instead`);
    return [{ ...entry, filter: widened(filter) }];
  }

  /** Takes a pattern's grant away from one client, unless the client has the same permission on its own. */
  #cancel(user: string, pattern: AclEntry, own: readonly AclEntry[]): void {
    const filter = reach(pattern, user);
    const shared = user === ANONYMOUS ? this.#patterns.filter((other) => !other.filter.includes('%u')) : [];
    for (const operation of OPERATIONS[pattern.access]) {
      const grants = [...own, ...shared].filter(({ access }) => access === operation || access === 'readwrite');
      if (grants.some((grant) => filterCovers(grant.filter, filter))) continue;
      this.#put({ effect: 'deny', user, host: '*', operation, resource: 'mqtt-topic', name: pattern.filter });
      if (grants.some((grant) => filtersMeet(widened(grant.filter), filter)))
        this.report(
          pattern.line,
          'note',
          `mosquitto does not apply this pattern to ${quoted(user)}. The rule that excludes it also overrides other permissions to ${operation} ${quoted(filter)}`,
        );
    }
  }

  /** A rule's %u never stands for a name with a slash, so such a user needs a rule of its own. */
  #spellOut(user: string, pattern: AclEntry): void {
    const filter = pattern.filter.replaceAll('%u', () => user);
    if (!/%/.test(user + pattern.filter.replaceAll(/%[uc]/g, '')) && isStorable(filter))
      this.#add(user, { ...pattern, filter });
    else this.report(pattern.line, 'skipped', `the pattern cannot be applied to the user ${quoted(user)}`);
  }

  #noteOverruled(
    entries: readonly AclEntry[],
    denials: readonly AclEntry[],
    overrules: (grant: AclEntry, denial: AclEntry) => boolean,
  ): void {
    if (denials.length === 0) return;
    for (const grant of entries) {
      const denial = isDenial(grant) ? undefined : denials.find((each) => overrules(grant, each));
      if (denial !== undefined)
        this.report(grant.line, 'note', `the denial in line ${denial.line} overrides this line, unlike in mosquitto`);
    }
  }

  #add(user: string, entry: AclEntry): void {
    const effect = isDenial(entry) ? 'deny' : 'allow';
    // other filters cannot reach beyond MQTT's own topics
    const limit = effect === 'allow' && mayNameTopic(entry.filter) && { mqttOnly: true };
    for (const operation of OPERATIONS[entry.access])
      this.#put({ effect, user, host: '*', operation, resource: 'mqtt-topic', name: entry.filter, ...limit });
  }

  #put(rule: Rule): void {
    this.#rules.set(JSON.stringify(rule), rule);
  }
}

function isDenial({ access }: AclEntry): boolean {
  return access === 'deny';
}

function beginsWithWildcard({ filter }: AclEntry): boolean {
  return /^[+#]/.test(filter);
}

/** In mosquitto a leading wildcard does not match `$SYS`. In a deny rule it does. */
function isDollarTopic(grant: AclEntry, denial: AclEntry): boolean {
  return grant.filter.startsWith('$') && filtersMeet(widened(grant.filter), widened(denial.filter));
}

/** A filter for all that the pattern can match for this user, whatever its client id. */
function reach({ filter }: AclEntry, user: string): string {
  return widened(/[+#]/.test(user) ? filter : filter.replaceAll('%u', () => user));
}

/** Replaces each level that has a placeholder with `+`. */
function widened(filter: string): string {
  return filter
    .split('/')
    .map((level) => (PLACEHOLDER.test(level) ? '+' : level))
    .join('/');
}

function isStorable(filter: string): boolean {
  return filter.length <= IMPORT_LIMITS.characters && topicFilterProblem(filter) === undefined;
}

/** Imports mosquitto's files through the Admin API. */
import type { ImportOptions, Rule } from '@robustmq/broker-common/internal/access';
import type { Role } from '@robustmq/core';
import { type AccessImportJson, type AccessImportResultJson, IMPORT_LIMITS } from '../access-json.ts';
import type { AclFile } from './acl-file.ts';
import { rulesOfAcl } from './acl-rules.ts';
import { type Finding, quoted } from './lines.ts';
import type { PasswordEntry, PasswordFile } from './password-file.ts';

/** Half of the Admin API's body limit. */
const MAX_BATCH_BYTES = 2 * 1024 * 1024;

export type SendImport = (body: AccessImportJson) => Promise<AccessImportResultJson>;

export interface MosquittoImport extends ImportOptions {
  readonly passwords: PasswordFile | undefined;
  /** Must have no errors. */
  readonly acl: AclFile | undefined;
  readonly role: Role;
  /** Pattern lines grant only to the imported users. */
  readonly limitsPatterns?: boolean;
}

export interface ImportReport {
  readonly users: { readonly created: number; readonly replaced: number; readonly unchanged: number };
  readonly rules: { readonly added: number; readonly unchanged: number };
  readonly findings: readonly Finding[];
  /** About the node's settings rather than a line. */
  readonly warnings: readonly string[];
}

type UserResult = AccessImportResultJson['users'][number];

/** Adds the rules before the users, so that no user can log in without its denials. */
export async function importMosquittoFiles(job: MosquittoImport, send: SendImport): Promise<ImportReport> {
  const { passwords, acl, role, overwrite = false, validateOnly = false, narrow = false, limitsPatterns = false } = job;
  const entries = passwords?.entries ?? [];
  const importUsers = (some: readonly PasswordEntry[], options: ImportOptions): Promise<Outcome[]> =>
    sendUsers(some, role, (users) => send({ users, ...options }));

  const planned = await importUsers(entries, { overwrite, validateOnly: true });
  const listed = new Set(passwords?.names);
  const unlisted = [...(acl?.users ?? [])].flatMap(([name, { line }]) => (listed.has(name) ? [] : [{ name, line }]));
  const others = await importUsers(unlisted, { validateOnly: true });
  const withheld = new Set([...listed, ...others.filter(isDeleted).map(({ entry }) => entry.name)]);
  for (const { entry, result } of planned) if (result.outcome !== 'skipped') withheld.delete(entry.name);
  const node = await send({ validateOnly: true });
  const { rules = [], findings = [] } =
    acl === undefined ? {} : rulesOfAcl(acl, { names: listed, withheld, limitsPatterns });

  const added = await sendRules(rules, { validateOnly, narrow }, send);
  const pending = planned.filter(isChange).map(({ entry }) => entry);
  const outcomes = validateOnly
    ? planned
    : [...planned.filter((each) => !isChange(each)), ...(await importUsers(pending, { overwrite }))];

  const count = (wanted: string): number => outcomes.filter(({ result }) => result.outcome === wanted).length;
  return {
    users: { created: count('created'), replaced: count('replaced'), unchanged: count('unchanged') },
    rules: { added, unchanged: rules.length - added },
    findings: [
      ...byLine([...(passwords?.findings ?? []), ...outcomes.flatMap(userFinding)]),
      ...byLine([...findings, ...others.flatMap(unlistedFinding)]),
    ],
    warnings: [...warningsOf(job, node), ...(await patternWarnings(acl, limitsPatterns, send))],
  };
}

async function sendRules(rules: readonly Rule[], options: ImportOptions, send: SendImport): Promise<number> {
  let added = 0;
  for (const batch of batchesOf(rules)) added += (await send({ rules: batch, ...options })).rulesAdded;
  return added;
}

interface Outcome {
  readonly entry: PasswordEntry;
  readonly result: UserResult;
}

async function sendUsers(
  entries: readonly PasswordEntry[],
  role: Role,
  send: (users: NonNullable<AccessImportJson['users']>) => Promise<AccessImportResultJson>,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  for (const batch of batchesOf(entries)) {
    const { users } = await send(batch.map(({ line: _, ...user }) => ({ ...user, role })));
    for (const [at, result] of users.entries()) {
      const entry = batch[at];
      if (entry !== undefined) outcomes.push({ entry, result });
    }
  }
  return outcomes;
}

function* batchesOf<Item>(items: readonly Item[]): Generator<Item[]> {
  let batch: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    batch.push(item);
    bytes += Buffer.byteLength(JSON.stringify(item));
    if (batch.length < IMPORT_LIMITS.items && bytes < MAX_BATCH_BYTES) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  if (batch.length > 0) yield batch;
}

function isDeleted({ result }: Outcome): boolean {
  return result.outcome === 'skipped' && result.cause === 'deleted';
}

function isChange({ result }: Outcome): boolean {
  return result.outcome === 'created' || result.outcome === 'replaced';
}

const ADVICE = {
  invalid: '',
  exists: '. To replace it, add --overwrite',
  deleted: '. To create it again, add --overwrite',
  admin: ', and an import never replaces an admin',
} as const;

function userFinding({ entry: { line, name }, result }: Outcome): Finding[] {
  const about = `user ${quoted(name)}`;
  if (result.outcome === 'replaced')
    return [
      { file: 'passwords', line, kind: 'note', message: `${about} replaces the existing user, whose rules stay` },
    ];
  if (result.outcome !== 'skipped') return [];
  return [{ file: 'passwords', line, kind: 'skipped', message: `${about}: ${result.message}${ADVICE[result.cause]}` }];
}

/** For a user that only the ACL names. */
function unlistedFinding(outcome: Outcome): Finding[] {
  const { entry, result } = outcome;
  if (result.role === undefined || result.role === 'none' || isDeleted(outcome)) return [];
  const message = `user ${quoted(entry.name)} has the role ${result.role}, which allows more than these lines`;
  return [{ file: 'acl', line: entry.line, kind: 'note', message }];
}

function byLine(findings: readonly Finding[]): Finding[] {
  return findings.toSorted((a, b) => a.line - b.line);
}

function warningsOf(
  { passwords, role }: MosquittoImport,
  { anonymousRole, externalRole = 'none', bridgeUsers = [] }: AccessImportResultJson,
): string[] {
  return [
    role !== 'none' &&
      `the role ${role} also covers all Kafka topics and AMQP queues. To limit users to MQTT, give an ACL file with "topic #" for each`,
    anonymousRole !== 'none' &&
      `clients that do not log in have the role ${anonymousRole}. Set access.anonymous to refused, or to none if mosquitto had allow_anonymous true`,
    externalRole !== 'none' &&
      `clients with a certificate that are not in the password file have the role ${externalRole}. Set access.external to none`,
    ...bridgeUsers.map(
      (name) =>
        passwords?.entries.some((entry) => entry.name === name) &&
        `user ${quoted(name)} is the login of this node's bridge at mosquitto, and gets its permissions here too. Remove it with user delete`,
    ),
  ].filter((warning) => typeof warning === 'string');
}

async function patternWarnings(acl: AclFile | undefined, isLimited: boolean, send: SendImport): Promise<string[]> {
  if (acl === undefined) return [];
  const { rules } = rulesOfAcl({ ...acl, users: new Map() }, { names: [], withheld: new Set() });
  const grants = rules.flatMap(({ mqttOnly: _, ...rule }) =>
    rule.user === '*' && rule.effect === 'allow' ? rule : [],
  );
  if (grants.length === 0) return [];
  if (!isLimited)
    return [
      'pattern lines apply to all users of the cluster, not only to the imported ones. To limit them, import with --patterns-for-imported',
    ];
  const stored = grants.length - (await sendRules(grants, { validateOnly: true }, send));
  return [
    stored > 0
      ? `rules from an earlier import that grant pattern lines to all users: ${stored}. Remove them with acl delete`
      : 'pattern lines grant only to the imported users. To include later users and certificates, omit --patterns-for-imported',
  ];
}

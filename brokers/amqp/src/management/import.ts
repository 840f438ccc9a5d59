import type { UserPermissions } from '@robustmq/broker-common/internal/access';
import { TimeBudget } from '@robustmq/broker-common/internal/net';
import { isStorageError, RobustError } from '@robustmq/core';
import { unappliedExchangeArguments, unappliedQueueArguments } from '../queue/unapplied.ts';
import { hasAmqpOnlyUser } from '../topology/amqp-only-users.ts';
import { DEFAULT_HOST } from '../topology/catalog.ts';
import { changedArguments } from '../topology/declarations.ts';
import { typeOf } from '../topology/policies/applied.ts';
import { parseBinding } from './bindings.ts';
import { badRequest, type Call } from './call.ts';
import { importClusterName, isClusterName } from './cluster-name.ts';
import { importHostMetadata } from './host-metadata.ts';
import { checkCallerStaysAdmin, importPermission, importTopicPermission, importUser } from './import-access.ts';
import { looseFields, unreadFields } from './import-fields.ts';
import { importWarnings } from './import-warnings.ts';
import { type Json, parseExchange, parseName, parseObject, parseQueue, parseQueueType } from './json.ts';
import { importHostLimits, importUserLimits, isHostLimits, limitsOfUsers } from './limits.ts';
import { filterInSlices, mapInBatches } from './listing.ts';
import { migratedUsers } from './migrated-users.ts';
import { NotReplaced } from './not-replaced.ts';
import { type Overwrites, Overwritten } from './overwritten.ts';
import { importPolicy, isOperatorPolicy } from './policies.ts';
import { parseHostName } from './vhosts.ts';

export interface ImportReport extends Overwrites {
  /** Counts per section of the file, including items that already existed. */
  readonly imported: Record<string, number>;
  readonly skipped: {
    readonly section: string;
    readonly vhost?: string;
    readonly name: string;
    readonly reason: string;
  }[];
  /** Where access differs from RabbitMQ's. */
  readonly warnings?: readonly string[];
}

const SECTIONS = ['vhosts', 'policies', 'exchanges', 'queues', 'bindings', 'users', 'permissions', 'topic_permissions'];
const PARAMETER_SECTIONS = ['parameters', 'global_parameters', 'user_limits'];
/** Bindings are imported concurrently so that they share metadata commits. */
const BINDING_CONCURRENCY = 400;
/** Policies are imported one at a time, in order of priority, so that no queue gets the wrong one meanwhile. */
const POLICY_CONCURRENCY = 1;
const MAX_FAILURES_SHOWN = 10;

/**
 * Imports what it can from a definitions file and reports the rest. As in RabbitMQ, it overwrites users, permissions
 * and policies, and removes nothing. {@link importUser} has the exceptions.
 */
export class Import {
  readonly #call: Call;
  /** The virtual host that everything is imported into, if the path names one. */
  readonly #targetVhost: string | undefined;
  readonly #sections = new Map<string, readonly Json[]>();
  readonly #looseFields: Json;
  /** The `limits` of the imported virtual hosts. */
  readonly #hostLimits: { readonly name: string; readonly value: unknown }[] = [];
  readonly #migratedUsers: readonly UserPermissions[];
  readonly #budget: TimeBudget;
  readonly #separateQueues: string[] = [];
  readonly #notReplaced: string[] = [];
  readonly #foreignUsers = new Set<string>();
  /** For each item of the section that is being imported. */
  readonly #skipped = new Map<Json, ImportReport['skipped']>();
  readonly #report: ImportReport = { imported: {}, skipped: [] };

  constructor(call: Call, file: Json) {
    this.#call = call;
    this.#targetVhost = call.request.params.vhost === undefined ? undefined : call.host.name;
    this.#looseFields = looseFields(file);
    for (const [section, items] of Object.entries(file))
      if (Array.isArray(items))
        this.#sections.set(
          section,
          items.map((item) => parseObject(item, `each entry of ${section}`)),
        );
      else if (SECTIONS.includes(section)) throw badRequest(`${section} must be a list`);
    if (![...SECTIONS, ...PARAMETER_SECTIONS].some((section) => this.#sections.has(section)))
      throw badRequest(`the body has none of ${SECTIONS.join(', ')}: send a definitions file`);
    this.#migratedUsers = migratedUsers(file, this.#items('users'), this.#items('permissions'));
    this.#budget = new TimeBudget(call.managed.ctx.clock);
  }

  async run(): Promise<ImportReport> {
    const call = this.#call;
    if (this.#targetVhost === undefined) checkCallerStaysAdmin(call, this.#items('users'));
    await this.#addHosts();
    await this.#addPolicies();
    await this.#importSection('exchanges', async (item) => {
      const declared = parseExchange(item.name, item);
      await (await call.session(this.#vhostOf(item))).declareExchange(declared);
      this.#skipUnapplied('exchanges', item, 'arguments', unappliedExchangeArguments(declared));
    });
    await this.#importSection('queues', (item) => this.#addQueue(item));
    await this.#importSection('bindings', async (item) => {
      const { source, destination, destination_type: destinationType } = item;
      if (destinationType !== 'queue' && destinationType !== 'exchange')
        throw badRequest('destination_type must be queue or exchange');
      const ends = {
        source: parseName(source, 'source'),
        destination: parseName(destination, 'destination'),
        destinationType,
      } as const;
      await (await call.session(this.#vhostOf(item))).bind(parseBinding(ends, item));
    });
    const users = this.#items('users');
    const rules = await filterInSlices(
      call,
      call.managed.ctx.accessControl.rules(),
      ({ effect }) => effect === 'allow',
    );
    const access = {
      call,
      overwritten: new Overwritten(),
      failed: new Set<string>(),
      foreign: this.#foreignUsers,
      usersWithRules: new Set(rules.map(({ user }) => user)),
    };
    const importAccess = (section: string, importItem: typeof importUser): Promise<void> =>
      this.#importSection(section, (item) => importItem(access, item, (reason) => this.#skip(section, item, reason)));
    await importAccess('users', importUser);
    if (this.#sections.has('topic_permissions')) await importAccess('topic_permissions', importTopicPermission);
    await importAccess('permissions', importPermission);
    // limits come last, because a virtual host may have more queues than its limit allows
    await this.#importSome('parameters', isHostLimits, (item) => importHostLimits(call, this.#vhostOf(item), item));
    for (const item of this.#hostLimits)
      await this.#tryImport('limits', item, () => importHostLimits(call, item.name, item));
    this.#sections.set('user_limits', [...this.#items('user_limits'), ...limitsOfUsers(this.#items('users'))]);
    await this.#importSome(
      'user_limits',
      () => true,
      (item) => importUserLimits(call, item),
    );
    await this.#importSome('global_parameters', isClusterName, (item) => importClusterName(call, item));
    for (const [section, items] of this.#sections)
      if (!SECTIONS.includes(section))
        for (const item of items) this.#skip(section, item, 'this section is not supported');
    const overwrites = access.overwritten.report();
    const overwritesText = Object.keys(overwrites).length > 0 ? `. Overwritten: ${JSON.stringify(overwrites)}` : '';
    if (this.#notReplaced.length > 0)
      throw badRequest(
        `${this.#notReplaced.length} of the existing definitions could not be replaced, and still apply. The rest was imported. ${this.#notReplaced.slice(0, MAX_FAILURES_SHOWN).join('; ')}${overwritesText}`,
      );
    const names = [...users, ...this.#items('permissions')]
      .map(({ name, user }) => String(user ?? name))
      .filter((name) => !this.#foreignUsers.has(name));
    const warnings =
      this.#targetVhost === undefined ? await importWarnings(call, new Set(names), this.#separateQueues) : [];
    return { ...this.#report, ...overwrites, ...(warnings.length > 0 && { warnings }) };
  }

  async #addHosts(): Promise<void> {
    const name = this.#targetVhost;
    if (name === undefined) {
      for (const field of Object.keys(this.#looseFields)) this.#skip(field, {}, 'this field is not supported');
      return await this.#importSection('vhosts', (item) => this.#addHost(item));
    }
    // in the export of one virtual host, RabbitMQ has its metadata at the top level, and we have a list of one
    const listed = this.#items('vhosts');
    const source = listed.length === 1 ? listed[0] : listed.find((each) => each.name === name);
    for (const other of listed)
      if (other !== source) this.#skip('vhosts', other, 'an import into one vhost creates no other');
    const item = { ...source, ...this.#looseFields, name };
    await this.#tryImport('vhosts', item, () => this.#addHost(item));
  }

  async #addHost(item: Json): Promise<void> {
    const name = parseHostName(item.name);
    await this.#call.addHost(name);
    await importHostMetadata(this.#call, name, item, (reason) => this.#skip('vhosts', item, reason));
    if (item.limits) this.#hostLimits.push({ name, value: item.limits });
  }

  async #addQueue(item: Json): Promise<void> {
    const vhost = this.#vhostOf(item);
    const { defaultQueueType = 'classic' } = this.#call.topology.hostMetadata(vhost);
    // `rabbitmqctl export_definitions` writes each queue's type, even if it is not among the arguments
    const type = parseQueueType(item.type) ?? defaultQueueType;
    const table = {
      ...(type !== defaultQueueType && { 'x-queue-type': type }),
      ...parseObject(item.arguments, 'arguments'),
    };
    const declared = parseQueue(item.name, { ...item, arguments: table });
    const users = vhost === DEFAULT_HOST ? this.#migratedUsers : [];
    const isAmqpOnly = await this.#budget.run(hasAmqpOnlyUser(this.#call.managed.ctx, users, declared.name));
    const known = await (await this.#call.session(vhost)).ensureQueue(declared, true, {
      isAmqpOnly,
    });
    if (known.identity.separateTopic !== undefined) this.#separateQueues.push(known.name);
    this.#skipUnapplied('queues', item, 'arguments', [
      ...unappliedQueueArguments(known.identity, known.arguments),
      ...changedArguments(declared.arguments, known.arguments),
    ]);
    if (item.type && parseQueueType(item.type) !== typeOf(known))
      this.#skipUnapplied('queues', item, 'fields', ['type']);
  }

  async #addPolicies(): Promise<void> {
    const parameters = this.#items('parameters');
    const priorityOf = (policy: Json): number => Number(Object(policy.value ?? policy).priority ?? 0);
    const policies = [...this.#items('policies'), ...parameters.filter(isOperatorPolicy)];
    this.#sections.set(
      'policies',
      policies.sort((a, b) => priorityOf(b) - priorityOf(a)),
    );
    this.#sections.set(
      'parameters',
      parameters.filter((each) => !isOperatorPolicy(each)),
    );
    const accepted = new Set<Json>();
    await this.#importSection('policies', async (policy) => {
      const omitted = await importPolicy(this.#call, this.#vhostOf(policy), policy);
      if (omitted !== undefined) this.#skip('policies', policy, omitted);
      accepted.add(policy);
    });
    for (const policy of policies) if (!accepted.has(policy)) this.#checkMayOmit(policy);
  }

  /** Stops the import if, without this refused policy, the file's queues would discard their dead letters. */
  #checkMayOmit({ vhost, name = '', definition }: Json): void {
    if (this.#items('queues').length === 0 || !('dead-letter-exchange' in Object(definition))) return;
    const host = this.#call.topology.catalog.host(this.#targetVhost ?? String(vhost));
    if (host === undefined || host.policies.get(String(name)) !== undefined) return;
    const refusal = this.#report.skipped.find(
      (each) => each.section === 'policies' && each.name === String(name) && each.vhost === vhost,
    );
    throw badRequest(
      `the import stopped before exchanges and queues, because the policy '${name}' sets a dead-letter exchange and was refused. Correct or remove it, and import again: ${refusal?.reason}`,
    );
  }

  /** Imports the supported items of a section, and leaves the others to be reported. */
  async #importSome(
    section: string,
    isSupported: (item: Json) => boolean,
    importItem: (item: Json) => Promise<void>,
  ): Promise<void> {
    const items = this.#items(section);
    if (!items.some(isSupported)) return;
    this.#sections.set(section, items.filter(isSupported));
    await this.#importSection(section, importItem);
    this.#sections.set(
      section,
      items.filter((item) => !isSupported(item)),
    );
  }

  async #importSection(section: string, importItem: (item: Json) => Promise<void>): Promise<void> {
    const concurrency = { bindings: BINDING_CONCURRENCY, policies: POLICY_CONCURRENCY }[section];
    const items = this.#items(section);
    const tryImport = (item: Json): Promise<boolean> => this.#tryImport(section, item, () => importItem(item));
    // items finish in any order, but are reported in the file's
    for (const item of items) this.#skipped.set(item, []);
    const taken = await mapInBatches(this.#call, items, tryImport, concurrency);
    for (const item of items) this.#report.skipped.push(...(this.#skipped.get(item) ?? []));
    this.#skipped.clear();
    this.#report.imported[section] = taken.filter(Boolean).length;
  }

  /** A rejected item is skipped; any other failure aborts the import. */
  async #tryImport(section: string, item: Json, importItem: () => Promise<void>): Promise<boolean> {
    // abort a long import if the user loses the permission meanwhile
    if (!this.#call.may('alter')) this.#call.allow('alter', 'import definitions');
    try {
      if (this.#foreignUsers.has(String(item.user))) throw badRequest('its user is not imported');
      await importItem();
      this.#skipUnapplied(section, item, 'fields', unreadFields(section, item));
      return true;
    } catch (error) {
      if (error instanceof NotReplaced)
        this.#notReplaced.push(`${section} ${item.name ?? item.user}: ${error.message}`);
      if (!(error instanceof RobustError) || isStorageError(error)) throw error;
      this.#skip(section, item, (error as RobustError).message); // the line above narrows the type to never
      return false;
    }
  }

  #items(section: string): readonly Json[] {
    return this.#sections.get(section) ?? [];
  }

  #vhostOf(item: Json): string {
    return this.#targetVhost ?? parseName(item.vhost, 'vhost');
  }

  #skipUnapplied(section: string, item: Json, what: 'arguments' | 'fields', names: readonly string[]): void {
    if (names.length > 0) this.#skip(section, item, `imported, but these ${what} have no effect: ${names.join(', ')}`);
  }

  #skip(section: string, item: Json, reason: string): void {
    const { vhost, name, user, source, destination } = item;
    const skipped = this.#skipped.get(item) ?? this.#report.skipped;
    const what = name ?? user ?? (source === undefined ? '' : `${source} -> ${destination}`);
    skipped.push({ section, ...(typeof vhost === 'string' && { vhost }), name: String(what), reason });
  }
}

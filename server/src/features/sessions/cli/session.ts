import type { SessionDetails, SessionInfo } from '@robustmq/core';
import { formatUnit } from '@robustmq/core/internal/cli';
import { MAX_DELETED_SESSIONS, SESSIONS } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import {
  ADMIN_FLAG,
  type Call,
  type Command,
  EXIT,
  JSON_FLAG,
  printResult,
  warnIfIncomplete,
} from '../../../cli/command.ts';
import { LIMIT_FLAG, limitOf, moreNote, pages } from '../../../cli/pages.ts';
import { usage } from '../../../cli/parse.ts';
import { printable, table } from '../../../cli/table.ts';
import type { SessionDeletionJson, SessionsJson } from '../session-routes.ts';

/** MQTT's largest session expiry interval means that the session does not expire. */
const NEVER_EXPIRES_MS = 0xffff_ffff * 1000;
const HEADS = ['CLIENT', 'USER', 'STATE', 'EXPIRY', 'SUBSCRIPTIONS'];

const sessionLs: Command = {
  name: 'session ls',
  summary: 'List the persistent MQTT sessions of the cluster',
  flags: {
    ...ADMIN_FLAG,
    search: { value: 'TEXT', help: 'Only client ids that contain this text' },
    limit: LIMIT_FLAG,
    json: JSON_FLAG,
  },
  async run(call) {
    const all = await listSessions(call, limitOf(sessionLs, call));
    const sessions = all.flatMap((page) => page.sessions);
    return printResult(call, sessions, () =>
      sessions.length === 0 ? 'No persistent sessions.\n' : table(HEADS, sessions.map(rowOf)) + moreNote(all),
    );
  },
};

const sessionDescribe: Command = {
  name: 'session describe',
  summary: 'Show the subscriptions and the will of a persistent MQTT session',
  operands: 'CLIENT',
  flags: { ...ADMIN_FLAG, json: JSON_FLAG },
  async run(call) {
    const [id = ''] = call.operands;
    const session = await new AdminClient(call).get<SessionDetails>(`${SESSIONS}/${encodeURIComponent(id)}`);
    const { will, inFlight, filters } = session;
    const rows = filters.map(({ filter, qos }) => [filter, qos]);
    return printResult(call, session, () =>
      [
        table([...HEADS, 'IN FLIGHT', 'WILL'], [[...rowOf(session), inFlight, will?.name ?? '-']]),
        rows.length === 0 ? '' : `\n${table(['FILTER', 'QOS'], rows)}`,
      ].join(''),
    );
  },
};

const sessionDelete: Command = {
  name: 'session delete',
  summary: 'Delete a persistent MQTT session, with its subscriptions and missed messages',
  operands: '[CLIENT]',
  flags: {
    ...ADMIN_FLAG,
    search: { value: 'TEXT', help: 'Instead of CLIENT: all sessions whose client id contains this text' },
    yes: { help: 'Confirm --search' },
    'dry-run': { help: 'With --search: only list the sessions' },
    json: JSON_FLAG,
  },
  notes: ['A connected client is disconnected, and a pending will is published at once.'],
  async run(call) {
    const { flags, operands, io } = call;
    const [isSearch, dryRun] = [flags.has('search'), flags.has('dry-run')];
    if (isSearch === operands.length > 0) throw usage(sessionDelete, 'session delete needs either CLIENT or --search');
    if (dryRun && !isSearch) throw usage(sessionDelete, '--dry-run needs --search');
    if (isSearch && !dryRun && !flags.has('yes'))
      throw usage(sessionDelete, 'list the sessions that --search matches with --dry-run, or confirm with --yes');
    const found = isSearch ? await listSessions(call) : [];
    const matching = found.flatMap(({ sessions }) => sessions.filter(({ isBridge }) => isBridge !== true));
    const ids = [...operands, ...matching.map(({ clientId }) => clientId)];
    const results: readonly SessionDeletionJson[] = dryRun ? [{ deleted: ids }] : await deleteSessions(call, ids);
    const deleted = results.flatMap((result) => result.deleted);
    if (!isSearch && deleted.length === 0 && (await isBridgeSession(call, ids[0] ?? '')))
      throw usage(sessionDelete, 'this session belongs to a bridge: remove the bridge from the configuration first');
    const what = `${deleted.length} ${deleted.length === 1 ? 'session' : 'sessions'}`;
    const failed = results.flatMap((result) => result.failed ?? []);
    const silent = silentIn([...found, ...results]);
    if (!isSearch && deleted.length + failed.length === 0 && silent === undefined) {
      io.error(`error: ${printable(ids.join())} has no persistent session. \`session ls\` lists the sessions\n`);
      return EXIT.failed;
    }
    printResult(call, { deleted, dryRun }, () =>
      dryRun ? `${deleted.map((id) => `${printable(id)}\n`).join('')}Would delete ${what}.\n` : `Deleted ${what}.\n`,
    );
    for (const { clientId, message } of failed)
      io.error(`error: cannot delete the session of ${printable(clientId)}: ${printable(message)}\n`);
    if (silent === undefined || (!isSearch && deleted.length > 0)) return failed.length > 0 ? EXIT.failed : EXIT.ok;
    io.error(`error: no response from node ${silent.join(', ')}, so sessions may remain. Run the command again\n`);
    return EXIT.failed;
  },
};

export const sessionCommands: readonly Command[] = [sessionLs, sessionDescribe, sessionDelete];

async function listSessions(call: Call, limit?: number): Promise<SessionsJson[]> {
  const search = call.flags.get('search') ?? '';
  const all = await pages<SessionsJson>(new AdminClient(call), SESSIONS, { search }, limit);
  warnIfIncomplete(call, silentIn(all));
  return all;
}

/** Only explains a refusal, so a user who may not list sessions gets no error from it. */
async function isBridgeSession(call: Call, search: string): Promise<boolean> {
  const found = await pages<SessionsJson>(new AdminClient(call), SESSIONS, { search }, 100).catch(() => []);
  return found.some(({ sessions }) => sessions.some(({ clientId, isBridge }) => clientId === search && isBridge));
}

async function deleteSessions(call: Call, ids: readonly string[]): Promise<SessionDeletionJson[]> {
  const client = new AdminClient(call);
  const results: SessionDeletionJson[] = [];
  for (let at = 0; at < ids.length; at += MAX_DELETED_SESSIONS) {
    const clientIds = ids.slice(at, at + MAX_DELETED_SESSIONS);
    results.push(await client.json('POST', `${SESSIONS}/delete`, { clientIds }));
  }
  return results;
}

function silentIn(responses: readonly { readonly silent?: readonly number[] }[]): number[] | undefined {
  const nodes = new Set(responses.flatMap(({ silent = [] }) => silent));
  return nodes.size === 0 ? undefined : [...nodes];
}

function rowOf({ clientId, isBridge, user = '-', awaySince, expiryMs, subscriptions }: SessionInfo): unknown[] {
  const state = awaySince === undefined ? 'connected' : `away since ${new Date(awaySince).toISOString()}`;
  const expiry = expiryMs >= NEVER_EXPIRES_MS ? 'never' : formatUnit('ms', expiryMs);
  // a bridge's session is connected even while its link is down
  return [clientId, user, isBridge === true ? 'see bridge ls' : state, expiry, subscriptions.count];
}

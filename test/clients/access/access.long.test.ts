/**
 * Tests access control as a table. Each row is an operation that reads, writes, creates or deletes, and each column is
 * a way to have or lack its permissions. `row.ts` explains how to add a row.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { amqp10 } from './amqp-10.ts';
import { amqp091 } from './amqp-091.ts';
import { changeAccess, REPEATED_WAYS, withPermissionRow } from './amqp-permissions.ts';
import { Cell } from './cell.ts';
import { http } from './http.ts';
import { kafka } from './kafka.ts';
import { mqtt } from './mqtt.ts';
import { grpc } from './rocketmq-grpc.ts';
import { remoting } from './rocketmq-remoting.ts';
import { CLIENT_NODE, OTHER_NODE, Site } from './site.ts';

const PROTOCOLS = [http, kafka, mqtt, amqp091, amqp10, remoting, grpc];
const PASSWORD = 'secret-of-the-table';
const CONCURRENCY = 48;

const site = new Site();
const revokeAt = (node) => (login, permission) => changeAccess(site, 'DELETE', login, permission, node);

/**
 * The columns of the table, one per permission scenario. A column's `permissions` function selects which of the row's
 * required permissions are tested, each in a separate cell.
 */
const ALLOWED = { name: 'allowed with exactly its permissions' };
const NEVER_ALLOWED = { name: 'never allowed', permissions: (needs) => needs, withholds: true };
const COLUMNS = [
  ALLOWED,
  NEVER_ALLOWED,
  { name: 'revoked while in use', permissions: (needs) => needs.slice(0, 1), change: revokeAt(CLIENT_NODE) },
  { name: 'revoked on another node', permissions: (needs) => needs, change: revokeAt(OTHER_NODE) },
  {
    name: 'password changed on another node',
    endsLogin: true,
    keepsUser: true,
    change: ({ user }) => site.api('PUT', `users/${user}`, { password: `new-${PASSWORD}` }, OTHER_NODE),
  },
  {
    name: 'user deleted on another node',
    endsLogin: true,
    change: ({ user }) => site.api('DELETE', `users/${user}`, undefined, OTHER_NODE),
  },
];

const cells = [];
const users = new Map();
for (const protocol of PROTOCOLS)
  for (const row of protocol.rows.flatMap(withPermissionRow))
    for (const column of COLUMNS)
      for (const permission of column.permissions?.(row.needs) ?? [undefined])
        cells.push(new Cell(site, { protocol, row, column, permission, login: userFor(row, column, permission) }));

/**
 * Returns the user for a cell. Cells with the same permissions share a user, unless the test counts the cell's audit
 * lines.
 */
function userFor({ way, needs, given = [], audit }, column, permission) {
  // not even an admin can do anything without a valid login
  const role = column.endsLogin ? 'admin' : 'none';
  const granted = column.endsLogin ? [] : [...given, ...needs.filter((one) => !column.withholds || one !== permission)];
  const needsOwnUser = column === ALLOWED && audit !== undefined;
  const key = JSON.stringify([column.name, granted.toSorted(), column.change && permission, needsOwnUser && way]);
  if (!users.has(key))
    users.set(key, { user: `user-${users.size}`, password: PASSWORD, role, granted, column, permission });
  return users.get(key);
}

async function forEachConcurrently(items, work) {
  const rest = items[Symbol.iterator]();
  const worker = async () => {
    for (const item of rest) await work(item);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
}

// all cells go through each step together, so that the cluster's delays are waited for once
beforeAll(async () => {
  await site.start();
  await Promise.all(PROTOCOLS.map((protocol) => protocol.prepare?.(site)));
  await forEachConcurrently(users.values(), async (login) => {
    const { user, password, role, granted } = login;
    await site.api('PUT', `users/${user}`, { role, password });
    for (const permission of granted) await changeAccess(site, 'POST', login, permission);
  });
  await site.waitUntilApplied();
  // long polls start last, so that they are still waiting when the rights change
  for (const isLongRunning of [false, true])
    await forEachConcurrently(
      cells.filter(({ row }) => 'start' in row === isLongRunning),
      (cell) => cell.before(),
    );
  await forEachConcurrently(users.values(), (login) => login.column.change?.(login, login.permission));
  await site.waitUntilApplied();
  // a node delays its answer to a failed login by seconds, so these cells run concurrently
  const isSlow = ({ row, column }) => column.endsLogin && row.start === undefined;
  await Promise.all([
    ...cells.filter(isSlow).map((cell) => cell.after()),
    forEachConcurrently(
      cells.filter((cell) => !isSlow(cell)),
      (cell) => cell.after(),
    ),
  ]);
  await site.waitUntilApplied();
}, 240_000);

afterAll(() => site.stop());

test.each(PROTOCOLS.filter(({ registered }) => registered))(
  'the table covers every operation that $name serves',
  async (protocol) => {
    const covered = new Set(protocol.rows.map(({ way }) => way.split(',')[0]));
    const listed = [...covered, ...Object.values(protocol.exempt).flat()];
    expect(listed.sort()).toEqual((await protocol.registered(site)).sort());
  },
);

test("each row that is repeated with RabbitMQ's permissions exists", () => {
  expect(cells.map(({ row }) => row.way)).toEqual(expect.arrayContaining(REPEATED_WAYS));
});

test.each(COLUMNS)('$name', (column) => {
  expect(cells.filter((cell) => cell.column === column).flatMap(({ problem }) => problem ?? [])).toEqual([]);
});

test('a change writes one audit line that describes it; a refusal, a validation or a read writes none', async () => {
  const changes = (await site.auditLines()).filter(({ event, allowed }) => allowed && event !== 'login');
  const wrong = new Set();
  for (const { name, row, column, login } of cells) {
    if (column !== ALLOWED && column !== NEVER_ALLOWED) continue;
    const lines = changes.filter(({ user }) => user === login.user).map((line) => `${line.name} ${line.about}`);
    if (column === NEVER_ALLOWED || row.audit === undefined) for (const line of lines) wrong.add(`unexpected: ${line}`);
    else if (lines.length !== 1 || !lines[0].includes(row.audit)) wrong.add(`${name}: ${JSON.stringify(lines)}`);
  }
  expect([...wrong]).toEqual([]);
});

test('the audit file contains no password', async () => {
  expect(await site.auditText()).not.toContain('secret-of');
});

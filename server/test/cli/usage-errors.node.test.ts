import { expect, test } from 'vitest';
import { command } from '../support/node-fixture.ts';

test.each([
  [['start', '-phunter2'], 'start has no such flag (argument 2)'],
  [['start', '-chunter2'], 'start has no such flag (argument 2)'],
  [['start', '--token-filehunt'], 'start has no such flag (argument 2). Did you mean --token-file?'],
  [['check', '--data=d', '--password:hunter2'], 'check has no such flag (argument 3). Available: --config'],
  [['check', '--sett=access.adminPassword=hunter2'], 'check has no flag --sett. Did you mean --set?'],
  [
    ['check', '--set', 'access.adminPassword', 'hunter2'],
    'check got an unexpected argument (argument 4, after --set PATH=VALUE)',
  ],
  [['user', 'add', 'alice', 'hunter2'], 'user add got an unexpected argument (argument 4). It takes USER'],
  [['-phunter2', 'start'], 'unknown command (argument 1)'],
  [['user', 'hunter2'], 'unknown command (argument 2). Available: user add'],
  [['user', 'addhunt'], 'unknown command (argument 2)'],
  [['pub', 'orders', 'a', '--header', 'Authorization: hunter2'], '--header must be NAME=VALUE'],
  [['check', '--set', 'access.adminPassword hunter2'], '--set access.adminPassword: it must look like path=value'],
  [['check', '--set', 'access.adminPassword hunter2=='], '--set access.adminPassword: it must look like path=value'],
  [['check', '--set', 'access.adminPassword:hunter2=='], '--set access.adminPassword: it must look like path=value'],
])('%j is refused without printing the secret', async (words, message) => {
  const { error } = await command(words);
  expect(error).not.toContain('hunt');
  expect(error).toContain(message);
});

import { h } from 'preact';
import { AccessCheck } from './access-check.ts';
import { Quotas } from './access-quotas.ts';
import { Rules } from './access-rules.ts';
import { Users } from './access-users.ts';
import { tabs, type View } from './layout.ts';

const TABS = { users: 'Users', rules: 'Rules', quotas: 'Quotas', check: 'Check a permission' };

/** @param path the tab, followed by its search or its question */
export function accessPage([tab = 'users', ...rest]: readonly string[]): View {
  const List = tab === 'rules' ? Rules : tab === 'quotas' ? Quotas : Users;
  const content = tab === 'check' ? h(AccessCheck, { question: rest }) : h(List, { initialSearch: rest[0] });
  return [h('h1', null, 'Access'), tabs('Access', TABS, tab, 'access'), content];
}

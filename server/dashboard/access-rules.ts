import type { AccessRule } from '@robustmq/core';
import { h } from 'preact';
import type { AmqpPermissionJson, RuleJson, RulesJson } from '../src/features/access/access-json.ts';
import { call, url } from './api.ts';
import { Confirm } from './confirm.ts';
import { Field, Form, type Values } from './form.ts';
import { badge, card, foldedCard, note, row, table, type View } from './layout.ts';
import { type ListProps, useSearchList } from './search-list.ts';

export const OPERATIONS: readonly AccessRule['operation'][] = [
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'alter-configs',
  'describe-configs',
  'connect',
];
export const RESOURCES: readonly AccessRule['resource'][] = [
  'topic',
  'mqtt-topic',
  'group',
  'transactional-id',
  'cluster',
];

export const RULE_COLUMNS: Readonly<Record<string, (rule: AccessRule) => View>> = {
  User: ({ user }) => h('code', null, user),
  Effect: ({ effect }) => badge(effect, effect === 'allow' ? 'good' : 'bad'),
  Operation: ({ operation }) => operation,
  Resource: ({ resource, mqttOnly }) => (mqttOnly === true ? `${resource} (MQTT only)` : resource),
  Name: ({ name }) => name && h('code', null, name),
  Host: ({ host }) => (host === '*' ? 'any' : host),
};

const PERMISSION_COLUMNS: Readonly<Record<string, (permission: AmqpPermissionJson) => View>> = {
  User: ({ user }) => h('code', null, user),
  'Virtual host': ({ vhost }) => vhost,
  'Topic exchange': ({ exchange }) => exchange,
  Configure: ({ configure }) => configure && h('code', null, configure),
  Write: ({ write }) => write && h('code', null, write),
  Read: ({ read }) => read && h('code', null, read),
};

export function Rules({ initialSearch }: ListProps): View {
  const list = useSearchList<RulesJson>({ noun: 'rules', route: ['rules'], path: ['access', 'rules'], initialSearch });
  const submit = async ({ operation, host = '', ...rule }: Values): Promise<string> => {
    await call('POST', url(['rules']), { ...rule, operations: [operation], host: host.trim() || '*' });
    list.reload();
    return 'Added the rule.';
  };
  const deleteButton = ({ from, effect, user, operation, resource, name, host }: RuleJson): View => {
    if (from === 'settings') return h('small', null, 'in the configuration');
    const body = { effect, user, operations: [operation], resource, name, host };
    return h(
      Confirm,
      {
        action: 'Delete the rule of',
        button: 'Delete',
        name: user,
        run: () => call('DELETE', url(['rules']), body).then(list.reload),
      },
      'This takes effect at once, also for connected clients: ',
      h('code', null, `${effect} ${operation} ${resource} ${name}${host === '*' ? '' : ` from ${host}`}`),
    );
  };
  const none = list.empty("No rules yet, so each user's role decides. A rule allows or denies one operation.");
  const fields = row(
    h(Field, { label: 'User', name: 'user', required: true, placeholder: 'a name, or * for all' }),
    h(Field, { label: 'Effect', name: 'effect', options: ['allow', 'deny'] }),
    h(Field, { label: 'Operation', name: 'operation', options: [...OPERATIONS, 'all'] }),
    h(Field, { label: 'Resource', name: 'resource', options: RESOURCES }),
    h(Field, { label: 'Name', name: 'name', placeholder: 'orders, orders-* or *' }),
    h(Field, { label: 'Host', name: 'host', placeholder: 'any, or 10.0.0.0/8' }),
  );
  const help = note(
    'A deny rule overrides an allow rule. The name of an mqtt-topic is a filter, with %u for the user and %c for the client id.',
  );
  return [
    foldedCard('Add a rule', help, h(Form, { action: 'Add rule', submit }, fields)),
    card(
      'Rules',
      row(list.searchField),
      list.show(({ rules, amqpPermissions = [] }) => [
        table(rules, { ...RULE_COLUMNS, '#': deleteButton }, none, (rule) => JSON.stringify(rule)),
        amqpPermissions.length > 0 && [
          note(
            'RabbitMQ permissions apply to AMQP, and to MQTT with amqpVirtualHost. Change them with the management API. Up to 50 are shown; search to find others.',
          ),
          table(amqpPermissions, PERMISSION_COLUMNS),
        ],
      ]),
    ),
  ];
}

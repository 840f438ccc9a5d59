import type { AccessRule } from '@robustmq/core';
import { RULE_OPERATIONS, RULE_RESOURCES } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import {
  ADMIN_FLAG,
  type Call,
  type Command,
  type Flag,
  JSON_FLAG,
  printResult,
  printWarnings,
} from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { printable, table } from '../../../cli/table.ts';
import { type AmqpPermissionJson, RULES, type RulesJson, type VerdictJson } from '../access-json.ts';

const RULE_OPERANDS = {
  operands: 'allow|deny USER OPERATIONS RESOURCE [NAME]',
} as const;

const HOST_FLAG: Readonly<Record<string, Flag>> = {
  host: { value: 'ADDRESS', help: 'IP address of the client; a rule may also give a network such as 10.0.0.0/8' },
};

const MQTT_ONLY = ' (MQTT only)';

const RULE_FLAGS: Readonly<Record<string, Flag>> = {
  ...ADMIN_FLAG,
  ...HOST_FLAG,
  'mqtt-only': { help: 'For allow on an mqtt-topic: never cover the topic of that name. A wildcard never does' },
  json: JSON_FLAG,
};

const NOTES = [
  `OPERATIONS: a comma-separated list of ${RULE_OPERATIONS.join(', ')}. RESOURCE: ${RULE_RESOURCES.join(', ')}.`,
  "NAME is an exact name, a prefix ('orders-*'), or '*' for all. For an mqtt-topic it is a filter, in which %u stands for the user and %c for the client id. Only a plain name also covers a topic that has this MQTT name.",
  "Deny wins over allow. If no rule matches, the user's role decides. Rules do not restrict admins.",
  "For example: acl add allow alice read,write topic 'orders-*', or acl add allow '*' write mqtt-topic 'devices/%c/#'",
];

export const aclLs: Command = {
  name: 'acl ls',
  summary: 'List access rules',
  flags: { ...ADMIN_FLAG, json: JSON_FLAG },
  async run(call) {
    const { rules, amqpPermissions } = await new AdminClient(call).get<RulesJson>(RULES);
    // imported lazily so that other commands start faster
    const { ruleProblem } = await import('../rule-problem.ts');
    for (const rule of rules) {
      const problem = ruleProblem(rule);
      if (problem !== undefined)
        call.io.error(`warning: "${ruleText(rule)}" can never match: ${printable(problem.message)}\n`);
    }
    return printResult(call, rules, () =>
      rules.length > 0
        ? table(
            ['RULE', 'USER', 'HOST', 'OPERATION', 'RESOURCE', 'NAME', 'FROM'],
            rules.map(({ effect, user, host, operation, resource, name, from, mqttOnly }) => [
              ...[effect, printable(user), host, operation, mqttOnly === true ? resource + MQTT_ONLY : resource],
              ...[printable(name) || '-', from],
            ]),
          ) + (amqpPermissions ? `\n${permissionTable(amqpPermissions)}` : '')
        : amqpPermissions
          ? permissionTable(amqpPermissions)
          : 'No rules yet: the role of each user decides.\n',
    );
  },
};

export const aclAdd: Command = {
  ...RULE_OPERANDS,
  name: 'acl add',
  summary: 'Add a rule that allows or denies something',
  flags: RULE_FLAGS,
  notes: NOTES,
  async run(call) {
    await new AdminClient(call).json('POST', RULES, ruleIn(call, aclAdd));
    printWarnings(call, ruleWarnings(call.operands));
    return printResult(call, { added: true }, () => 'Rule added.\n');
  },
};

export const aclDelete: Command = {
  ...RULE_OPERANDS,
  name: 'acl delete',
  summary: 'Delete a rule; specify it as it was added',
  flags: RULE_FLAGS,
  async run(call) {
    const { deleted } = await new AdminClient(call).json<{ deleted: number }>('DELETE', RULES, ruleIn(call, aclDelete));
    return printResult(call, { deleted }, () =>
      deleted > 0 ? 'Rule deleted.\n' : 'No such rule. List the rules with: robust-server acl ls\n',
    );
  },
};

export const aclExplain: Command = {
  name: 'acl explain',
  summary: 'Check a permission, and show which rule decides',
  operands: 'USER OPERATION RESOURCE [NAME]',
  flags: {
    ...ADMIN_FLAG,
    ...HOST_FLAG,
    'client-id': { value: 'ID', help: 'Client id to substitute for %c in rules' },
    vhost: { value: 'NAME', help: 'Virtual host of an amqp-queue or amqp-exchange; / by default' },
    'routing-key': { value: 'KEY', help: 'Routing key to check against the topic permission for an amqp-exchange' },
    json: JSON_FLAG,
  },
  notes: [
    "RESOURCE may also be amqp-queue or amqp-exchange. The answer then includes the user's RabbitMQ permissions.",
  ],
  async run(call) {
    const [user = '', operation = '', resource = '', name = ''] = call.operands;
    const [host, clientId] = [call.flags.get('host'), call.flags.get('client-id')];
    const [vhost, routingKey] = [call.flags.get('vhost'), call.flags.get('routing-key')];
    const query = new URLSearchParams({
      user,
      operation,
      resource,
      name,
      ...(host && { host }),
      ...(clientId && { clientId }),
      ...(vhost && { vhost }),
      ...(routingKey && { routingKey }),
    });
    const verdict = await new AdminClient(call).get<VerdictJson>(`${RULES}/explain?${query}`);
    const { allowed, role, rule, mqttOnlyRule } = verdict;
    const why =
      rule === null ? printable(verdict.reason ?? `no rule matches, and the role is ${role}`) : ruleText(rule);
    const amqp = verdict.hasAmqpPermissions
      ? 'Over AMQP, its RabbitMQ permissions apply too: ask about an amqp-queue or amqp-exchange.\n'
      : '';
    const limit = mqttOnlyRule
      ? `"${ruleText(mqttOnlyRule)}" does not cover a topic that has taken such a name. Add a rule for that topic.\n`
      : '';
    return printResult(call, verdict, () => `${allowed ? 'Allowed' : 'Denied'}: ${why}\n${amqp}${limit}`);
  },
};

function permissionTable(permissions: readonly AmqpPermissionJson[]): string {
  return table(
    ['AMQP USER', 'VHOST', 'TOPIC EXCHANGE', 'CONFIGURE', 'WRITE', 'READ'],
    permissions.map(({ user, vhost, exchange = '', configure = '', write, read }) =>
      [user, vhost, exchange, configure, write, read].map((text) => printable(text) || '-'),
    ),
  );
}

function ruleText({ effect, user, operation, resource, name, mqttOnly }: AccessRule): string {
  return `${effect} ${printable(user)} ${operation} ${resource} ${printable(name)}${mqttOnly === true ? MQTT_ONLY : ''}`.trimEnd();
}

function ruleIn({ operands, flags }: Call, command: Command): object {
  const [effect = '', user = '', operations = '', resource = '', name] = operands;
  if (effect !== 'allow' && effect !== 'deny')
    throw usage(command, `a rule must begin with allow or deny, not ${JSON.stringify(effect)}`);
  const host = flags.get('host');
  return {
    effect,
    user,
    operations: operations.split(','),
    resource,
    ...(name !== undefined && { name }),
    ...(host !== undefined && { host }),
    ...(flags.has('mqtt-only') && { mqttOnly: true }),
  };
}

/**
 * Warnings for rules that are valid but unlikely to do what was intended. A deny rule that matches nothing would
 * otherwise go unnoticed.
 */
function ruleWarnings([, , , resource, name = '']: readonly string[]): string[] {
  return [
    resource === 'mqtt-topic' && name.includes('*') && '* is an ordinary character in an MQTT filter: use + or #',
    resource === 'topic' &&
      /[/#+]/.test(name) &&
      'topic names never contain /, + or #: use the resource mqtt-topic for MQTT names',
  ].filter((warning) => typeof warning === 'string');
}

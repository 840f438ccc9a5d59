/** Settings that match their schema but cannot work: `check` fails on them, and `start` warns and continues. */
import { filterCovers, type MappingRule, rulesOf } from '@robustmq/broker-common';
import { type Config, type ConfigIssue, describeIssue, dotted, type Path } from '@robustmq/core/config';
import { findUnusableSettings, resolveSettings, unreachedTierWarnings } from '@robustmq/core/internal';
import { findUnexpandedSecrets } from '@robustmq/core/internal/config';
import { ruleProblem } from '../features/access/rule-problem.ts';
import { ruleUserWarning } from '../features/access/rule-user.ts';
import { createsBridge, isAmqp } from './broker-order.ts';

export function configIssues(config: Config): ConfigIssue[] {
  const secrets = findUnexpandedSecrets(config);
  const issues = findUnusableSettings(config).filter((issue) => !secrets.some(({ path }) => path === issue.path));
  // a rule with an unset variable is reported once, with that cause
  const isReported = (issue: ConfigIssue): boolean => issues.some(({ path }) => path.startsWith(`${issue.path}.`));
  const more = [...accessRuleIssues(config), ...mappingIssues(config), ...secrets, ...brokerIssues(config)];
  return [...issues, ...more.filter((issue) => !isReported(issue))];
}

/** The warnings that a node logs when it starts or reloads its configuration, besides those of its memory plan. */
export function configWarnings(config: Config): string[] {
  return [...checkWarnings(config), ...configIssues(config).map(describeIssue)];
}

/** Settings that can work but are probably mistakes: `check` prints them and does not fail. */
export function checkWarnings(config: Config): string[] {
  const users = config.access.rules.flatMap(({ user }, index) => {
    const warning = ruleUserWarning(user);
    return warning === undefined ? [] : [issueAt(config, ['access', 'rules', index, 'user'], warning, undefined)];
  });
  return [...config.warnings, ...[...users, ...tierIssues(config)].map(describeIssue)];
}

/** A warning about the defaults is not repeated for each rule that inherits them. */
function tierIssues(config: Config): ConfigIssue[] {
  const { policy } = config;
  const ofDefaults = unreachedTierWarnings(policy.defaults);
  const ofRules = policy.rules.flatMap(({ overrides }, index) =>
    unreachedTierWarnings(resolveSettings('', overrides, { ...policy, rules: [] }).settings)
      .filter((warning) => !ofDefaults.includes(warning))
      .map((warning) => issueAt(config, ['topics', index], warning, undefined)),
  );
  return [...ofDefaults.map((warning) => issueAt(config, ['defaults', 'archive'], warning, undefined)), ...ofRules];
}

function accessRuleIssues(config: Config): ConfigIssue[] {
  return config.access.rules.flatMap((values, index) => {
    const [problem] = rulesOf(values).flatMap((rule) => ruleProblem(rule) ?? []);
    return problem === undefined ? [] : [issueAt(config, ['access', 'rules', index], problem.message, problem.hint)];
  });
}

/**
 * Finds MQTT mappings that are never reached. A mapping without a template takes every name that its filter matches, so
 * it can hide later mappings.
 */
function mappingIssues(config: Config): ConfigIssue[] {
  return config.brokers.filter(isMqtt).flatMap(({ name, config: settings }) => {
    // the broker's schema has checked them
    const mappings = (settings.mappings ?? []) as readonly MappingRule[];
    return mappings.flatMap(({ match }, index) => {
      const earlier = mappings
        .slice(0, index)
        .find((other) => (other.template ?? '{key}') === '{key}' && filterCovers(other.match, match));
      if (earlier === undefined) return [];
      const message = `"${match}" is never reached: the earlier mapping "${earlier.match}" matches all of its names`;
      const hint = 'The first mapping that matches wins: put this one before it';
      return [issueAt(config, ['brokers', name, 'mappings', index], message, hint)];
    });
  });
}

/** The issues with which a node refuses to start. */
export function fatalIssues(config: Config): ConfigIssue[] {
  // the stored users and instances decide whether the admin's password and a template are used
  const isUsed = ({ path }: ConfigIssue): boolean =>
    path === 'meta.password' ? config.meta.use === 'etcd' : !/^(access\.adminPassword$|engineTemplates\.)/.test(path);
  return [...findUnexpandedSecrets(config).filter(isUsed), ...brokerIssues(config)];
}

function brokerIssues(config: Config): ConfigIssue[] {
  return [...bridgeIssues(config), ...presenceIssues(config)];
}

/** Two brokers would both write the presence topic, and each would report the other's clients as disconnected. */
function presenceIssues(config: Config): ConfigIssue[] {
  const brokers = config.brokers.filter((broker) => isMqtt(broker) && broker.config.presence === true);
  return brokers.slice(1).map(({ name }) => {
    const hint = `Move its listeners to brokers.${brokers[0]?.name}, or remove this setting`;
    return issueAt(config, ['brokers', name, 'presence'], 'only one MQTT broker of a node can have presence', hint);
  });
}

/**
 * Finds MQTT brokers that bridge to AMQP although no AMQP broker is configured. Their messages would wait for that
 * broker to join the bridge, so the node refuses to start.
 */
function bridgeIssues(config: Config): ConfigIssue[] {
  if (config.brokers.some(isAmqp)) return [];
  return config.brokers.filter(createsBridge).map(({ name }) => {
    const hint = 'Add brokers.amqp, or remove this setting';
    return issueAt(config, ['brokers', name, 'amqpVirtualHost'], 'needs the AMQP broker', hint);
  });
}

function isMqtt({ source, definition }: Config['brokers'][number]): boolean {
  return source === 'first-party' && definition.name === 'mqtt';
}

function issueAt({ draft }: Config, path: Path, message: string, hint: string | undefined): ConfigIssue {
  return { code: 'CONFIG_VALUE', origin: draft.origin(path), path: dotted(path), message, ...(hint && { hint }) };
}

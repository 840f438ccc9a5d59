/** Settings that match their schema but cannot work, or are probably mistakes. */

import { rulesOf } from '@robustmq/broker-common/internal/access';
import type { MappingRule } from '@robustmq/broker-common/internal/mqtt';
import { readTlsFiles } from '@robustmq/broker-common/internal/net';
import { filterCovers } from '@robustmq/broker-common/internal/topics';
import { RobustError, silentLogger } from '@robustmq/core';
import {
  type Config,
  type ConfigIssue,
  describeIssue,
  failOn,
  findUnexpandedSecrets,
} from '@robustmq/core/internal/config';
import { findUnusableSettings, resolveSettings, unreachedTierWarnings } from '@robustmq/core/internal/settings';
import type { Bootstrap } from '@robustmq/meta';
import { ruleProblem } from '../features/access/rule-problem.ts';
import { createsBridge, isAmqp } from './broker-order.ts';
import { issueAt } from './issue-at.ts';
import { plaintextNodePorts } from './port-issues.ts';

/** The one check behind `check`, a start and a reload. It does not use the network. @throws ConfigError */
export async function refuseUnusable(config: Config, begin?: Bootstrap): Promise<void> {
  const issues = configIssues(config);
  // the data directory says whether the node is in a cluster
  const ports = issues.some(({ path }) => path === 'data') ? [] : await plaintextNodePorts(config, begin);
  failOn([...issues, ...(await unusableFiles(config, issues)), ...ports]);
}

function configIssues(config: Config): ConfigIssue[] {
  const secrets = findUnexpandedSecrets(config);
  const issues = findUnusableSettings(config).filter((issue) => !secrets.some(({ path }) => path === issue.path));
  // a rule with an unset variable is reported once, with that cause
  const isReported = (issue: ConfigIssue): boolean => issues.some(({ path }) => path.startsWith(`${issue.path}.`));
  const more = [...accessRuleIssues(config), ...mappingIssues(config), ...secrets, ...brokerIssues(config)];
  return [...issues, ...more.filter((issue) => !isReported(issue))];
}

/** Settings that can work but are probably mistakes: `check` prints them, and a node logs them. */
export function configWarnings(config: Config): string[] {
  return [...config.warnings, ...tierIssues(config).map(describeIssue)];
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

/**
 * Checks the keys and certificates that the node itself reads at startup. Brokers have already checked those of their
 * listeners.
 */
async function unusableFiles(
  { access, admin, cluster, draft }: Config,
  reported: readonly ConfigIssue[],
): Promise<ConfigIssue[]> {
  const issues: ConfigIssue[] = [];
  const attempt = async (path: string, read: () => Promise<unknown>): Promise<void> => {
    if (reported.some((issue) => issue.path.startsWith(path))) return;
    try {
      await read();
    } catch (error) {
      if (!(error instanceof RobustError)) throw error;
      const message = error.message.replace(`${path}: `, '');
      const origin = draft.origin(path.split('.'));
      issues.push({ code: 'CONFIG_VALUE', origin, path, message, ...(error.hint && { hint: error.hint }) });
    }
  };
  const { tokens } = access;
  if (tokens !== undefined)
    await attempt('access.tokens.keys', async () =>
      (await import('../features/access/tokens.ts')).openTokens(tokens, silentLogger),
    );
  for (const [path, tls] of [
    ['admin.tls', admin.tls],
    ['cluster.tls', cluster.tls],
  ] as const)
    if (tls !== undefined) await attempt(path, async () => readTlsFiles(tls, path));
  return issues;
}

function isMqtt({ source, definition }: Config['brokers'][number]): boolean {
  return source === 'first-party' && definition.name === 'mqtt';
}

import { RobustError, silentLogger } from '@robustmq/core';
import { type Config, ConfigError, type ConfigIssue } from '@robustmq/core/config';
import { errorMessage } from '@robustmq/core/internal';
import { raftDirOf } from '../../node/data-directory.ts';
import { problemText } from '../../node/readiness.ts';
import { securityWarnings } from '../../node/security-warnings.ts';
import { CONFIG_FLAGS, type Command, JSON_FLAG, printResult } from '../command.ts';
import { configure, unusedFileWarnings } from '../configure.ts';

export const check: Command = {
  name: 'check',
  summary: 'Check a configuration and load its plug-ins, without starting anything',
  flags: { ...CONFIG_FLAGS, json: JSON_FLAG },
  async run(call) {
    const config = await configure(call);
    const { checkWarnings, configIssues } = await import('../../node/config-issues.ts');
    const issues = configIssues(config);
    const [first, ...rest] = [...issues, ...(await unusableFiles(config, issues))];
    if (first !== undefined) throw new ConfigError([first, ...rest]);
    const { clashWarnings } = await import('../../plugins/name-clashes.ts');
    const { memoryPlanOf } = await import('../../node/memory-plan-of.ts');
    const warnings = [
      ...unusedFileWarnings(config, call.io.cwd),
      ...checkWarnings(config),
      ...(await memoryPlanOf(config)).warnings(),
      ...clashWarnings(config),
      ...joinWarnings(config),
      ...(await tokenWarnings(config)),
      ...securityWarnings(config).map(problemText),
    ];
    for (const warning of warnings) call.io.error(`warning: ${warning}\n`);
    const engines = config.engines.map(({ name, use, source }) => ({ name, use, source }));
    const brokers = config.brokers.map(({ name, source }) => ({ name, source }));
    const summary =
      `The configuration is valid: ${engines.length} engine instances (${engines.map(({ name }) => name).join(', ')}), ` +
      `brokers ${brokers.map(({ name }) => name).join(', ') || 'none'}, ${config.policy.rules.length} topic rules.\n`;
    return printResult(call, { ok: true, engines, brokers, warnings }, () => summary);
  },
};

/** Only `check` warns of this, because `start` knows whether it was given `--join`. */
function joinWarnings({ node, meta: { addrs = [] } }: Config): string[] {
  if (node.disposable !== true || addrs.length > 0) return [];
  return ['node.disposable: this broker cannot find its cluster. Set meta.addrs, or start it with --join HOST:PORT'];
}

/** Not an error: `--token-file` may supply the token, and a node needs the file only until it has joined. */
async function tokenWarnings({ data, meta: { use, addrs = [], tokenFile } }: Config): Promise<string[]> {
  if (use === 'etcd' || addrs.length === 0) return [];
  const [{ isRaftMember }, { readToken }] = await Promise.all([
    import('@robustmq/meta'),
    import('@robustmq/meta/internal'),
  ]);
  if (await isRaftMember(raftDirOf(data))) return [];
  const problem =
    tokenFile === undefined ? 'it is not set' : await readToken(tokenFile).then(() => undefined, errorMessage);
  return problem === undefined ? [] : [`meta.tokenFile: ${problem}. The first start fails, unless it has --token-file`];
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
      (await import('../../features/access/tokens.ts')).openTokens(tokens, silentLogger),
    );
  for (const [path, tls] of [
    ['admin.tls', admin.tls],
    ['cluster.tls', cluster.tls],
  ] as const)
    if (tls !== undefined)
      await attempt(path, async () => (await import('@robustmq/broker-common')).readTlsFiles(tls, path));
  return issues;
}

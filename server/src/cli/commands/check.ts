import type { Config } from '@robustmq/core/internal/config';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { raftDirOf } from '../../node/data-directory.ts';
import { CONFIG_FLAGS, type Command, JSON_FLAG, printResult, printWarnings } from '../command.ts';
import { configure, unusedFileWarnings } from '../configure.ts';

/** A running node locks its data, Meta may be on other nodes, and opening a directory may write to it. */
const NOT_CHECKED =
  "Not checked: whether it fits the stored topics and the engines' data. `robust-server start` checks that, and stops if " +
  'it does not. For the rules of a running cluster, `robust-server cluster rules --apply` does.\n';

export const check: Command = {
  name: 'check',
  summary: 'Check a configuration and load its plug-ins, without starting anything',
  flags: { ...CONFIG_FLAGS, json: JSON_FLAG },
  notes: [
    'It does not read stored data, so `start` may still refuse a configuration that would put that data at risk.',
  ],
  async run(call) {
    const config = await configure(call);
    const { configWarnings, refuseUnusable } = await import('../../node/config-issues.ts');
    await refuseUnusable(config);
    const { memoryPlanOf } = await import('../../node/memory-plan-of.ts');
    const warnings = [
      ...unusedFileWarnings(config, call.io.cwd),
      ...configWarnings(config),
      ...(await memoryPlanOf(config)).warnings(),
      ...joinWarnings(config),
      ...(await tokenWarnings(config)),
    ];
    printWarnings(call, warnings);
    const { expectedConfig } = await import('../../node/expected-config.ts');
    const engines = (await expectedConfig(config)).engines.map(({ name, use, source }) => ({ name, use, source }));
    const brokers = config.brokers.map(({ name, source }) => ({ name, source }));
    const summary =
      `The configuration is valid: ${engines.length} engine instances (${engines.map(({ name }) => name).join(', ')}), ` +
      `brokers ${brokers.map(({ name }) => name).join(', ') || 'none'}, ${config.policy.rules.length} topic rules.\n`;
    return printResult(call, { ok: true, engines, brokers, warnings }, () => summary + NOT_CHECKED);
  },
};

/** Only `check` warns of this, because `start` knows whether it was given `--join`. */
function joinWarnings({ node, meta: { addrs = [] } }: Config): string[] {
  if (node.disposable !== true || addrs.length > 0) return [];
  return ['node.disposable: this broker cannot find its cluster. Set meta.addrs, or start it with --join HOST:PORT'];
}

/** Not an error: `--token-file` may supply the token, and a node needs the file only until it has joined. */
async function tokenWarnings({ data, meta: { use, addrs = [], tokenFile } }: Config): Promise<string[]> {
  if (use === 'etcd' || (addrs.length === 0 && tokenFile === undefined)) return [];
  const [{ isRaftMember }, { readToken }] = await Promise.all([
    import('@robustmq/meta'),
    import('@robustmq/meta/internal'),
  ]);
  if (await isRaftMember(raftDirOf(data))) return [];
  const problem =
    tokenFile === undefined ? 'it is not set' : await readToken(tokenFile).then(() => undefined, errorMessage);
  return problem === undefined ? [] : [`meta.tokenFile: ${problem}. The first start fails, unless it has --token-file`];
}

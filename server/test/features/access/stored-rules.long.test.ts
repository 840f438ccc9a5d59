import { type Meta, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { FollowedRows } from '@robustmq/core/internal/meta';
import { expect, test } from 'vitest';
import { RULE_PREFIX, ruleCodec, ruleKey } from '../../../../brokers/common/src/access/rows.ts';
import { command, recordingLogger, urlOf, withNode } from '../../support/node-fixture.ts';

test('a stored rule that can never match is reported until it is deleted', async () => {
  const rule = { effect: 'deny', user: 'bob', host: 'localhost', operation: 'read', resource: 'topic', name: 't' };
  const logger = recordingLogger();
  let meta: Meta;
  const wrapMeta = (opened) => (meta = opened);
  await withNode({ sets: ['access.anonymous=admin'], world: { logger, wrapMeta } }, async (node) => {
    // store the rule as an earlier release would
    const rows = await FollowedRows.open({
      meta,
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      prefix: RULE_PREFIX,
      codec: ruleCodec,
      changed: () => {},
    });
    await rows.change(ruleKey(rule), () => rule);
    await rows.close();
    const readyz = async () => (await fetch(`${urlOf(node)}/readyz`)).text();
    await expect.poll(readyz).toMatch(/^ok\nwarning: RULE_INVALID access: stored rules that can never match: 1\./);
    expect(logger.lines).toContain('a stored access rule can never match');
    expect((await command(['acl', 'ls'], { node })).error).toBe(
      'warning: "deny bob read topic t" can never match: the host "localhost" matches no client\n',
    );
    await command('acl delete deny bob read topic t --host localhost'.split(' '), { node });
    await expect.poll(readyz).toBe('ok\n');
  });
});

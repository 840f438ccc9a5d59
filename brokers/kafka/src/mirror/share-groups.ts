import type { Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import { checkErrorCode } from './client/errors.ts';
import { reasonOf } from './errors.ts';
import type { Finding } from './findings.ts';
import type { GroupsOptions, SourceGroup } from './source-groups.ts';

/** Finds the selected share groups that read these topics. A promotion loses their positions. Never rejects. */
export async function shareGroupsOf(
  { client, config }: GroupsOptions,
  listed: Iterable<SourceGroup>,
  topics: readonly Topic[],
): Promise<Finding[]> {
  const check = 'positions';
  const names = new Set(topics.map(({ name }) => name));
  const findings: Finding[] = [];
  for (const { groupId: group, protocolType, broker } of listed) {
    if (protocolType !== 'share' || !selects(config.groups, group)) continue;
    const advice = `To promote without them, add "!${group}" to the source's groups, and set its start here before its consumers move`;
    try {
      const request = { groups: [{ groupId: group, topics: null }] };
      for (const described of (await client.request(broker, 'DescribeShareGroupOffsets', request)).groups) {
        checkErrorCode(described.errorCode, `read the positions of the share group ${group}`);
        const message = `the positions of the share group ${group} are not copied. ${advice}`;
        for (const { topicName: topic } of described.topics)
          if (names.has(topic)) findings.push({ check, kind: 'different', topic, group, message });
      }
    } catch (error) {
      // the next request might wait for the same broker
      return [...findings, { check, kind: 'unknown', group, message: `${reasonOf(error)}. ${advice}` }];
    }
  }
  return findings;
}

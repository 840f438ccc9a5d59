import { expect, test } from 'vitest';
import { deletedUserRow } from '../src/access/rows.ts';

const DENY = { effect: 'deny', user: 'ann', host: '*', operation: 'read', resource: 'topic' };
const denials = (prefix, length) => Array.from({ length }, (_, at) => ({ ...DENY, name: `${prefix}${at}` }));

test('a rule that is deleted with each user of a name is kept once', () => {
  const row = deletedUserRow('ann', denials('a', 1), deletedUserRow('ann', denials('a', 1)));
  expect(row).toMatchObject({ generations: 2, denials: [{ name: 'a0', generation: 1 }] });
});

test('if the deny rules do not fit, the earlier users of a name are denied everything first', () => {
  const first = deletedUserRow('ann', denials('a', 200));
  const rules = denials('b', 200);
  expect(deletedUserRow('ann', rules, first).denials).toMatchObject([{ name: '*', generation: 0 }, ...rules]);
  expect(deletedUserRow('ann', denials('b', 400), first).denials).toMatchObject([{ name: '*', generation: 1 }]);
});

import { RuleBook } from '@robustmq/broker-common/internal/access';
import { filterMatches } from '@robustmq/broker-common/internal/topics';
import { rowCodec } from '@robustmq/core/internal/meta';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ruleCodec } from '../../../../brokers/common/src/access/rows.ts';
import { cases, seed } from '../../../../test/support/seeds.ts';
import { parseAclFile } from '../../../src/features/access/mosquitto/acl-file.ts';
import { rulesOfAcl } from '../../../src/features/access/mosquitto/acl-rules.ts';
import { parsePasswordFile } from '../../../src/features/access/mosquitto/password-file.ts';
import { ruleProblem } from '../../../src/features/access/rule-problem.ts';

const PASSWORDS = `# devices
old:$6$c2FsdA==$aGFzaA==
  Zoë M : $7$101$c2FsdA==$aGFzaA==:ignored

new:$argon2id$v=19$m=47104,t=1,p=1$c2FsdA$aGFzaA
`;
const ACL = `topic read $SYS/#
# staff
user Zoë M
topic   write   living room/lamp
  topic plain/#

pattern deny keys/%c
`;
const summary = ({ findings }) => findings.map(({ line, kind }) => `${line} ${kind}`);
const translate = (text, names = [], limitsPatterns = false) =>
  rulesOfAcl(parseAclFile(Buffer.from(text)), { names, withheld: new Set(), limitsPatterns });

test.each([
  ['as is', (text) => Buffer.from(text)],
  ['with a byte-order mark and CRLF', (text) => Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`)],
  ['with CR', (text) => Buffer.from(text.replaceAll('\n', '\r'))],
  ['in UTF-16', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
  ['with trailing blanks and no final newline', (text) => Buffer.from(text.replaceAll('\n', ' \t\n').trimEnd())],
])('both files are read %s', (_, encode) => {
  const padded = { salt: 'c2FsdA==', hash: 'aGFzaA==' };
  const argon2 = {
    algorithm: 'argon2id',
    salt: 'c2FsdA',
    hash: 'aGFzaA',
    memoryKiB: 47_104,
    iterations: 1,
    parallelism: 1,
  };
  expect(parsePasswordFile(encode(PASSWORDS), false)).toMatchObject({
    findings: [],
    entries: [
      { line: 2, name: 'old', passwordHash: { algorithm: 'sha512-password-salt', ...padded } },
      { line: 3, name: 'Zoë M', passwordHash: { algorithm: 'pbkdf2-sha512', iterations: 101, ...padded } },
      { line: 5, name: 'new', passwordHash: argon2 },
    ],
  });
  const entries = [
    { line: 4, access: 'write', filter: 'living room/lamp' },
    { line: 5, access: 'readwrite', filter: 'plain/#' },
  ];
  expect(parseAclFile(encode(ACL))).toEqual({
    findings: [],
    anonymous: [{ line: 1, access: 'read', filter: '$SYS/#' }],
    users: new Map([['Zoë M', { line: 3, entries }]]),
    patterns: [{ line: 7, access: 'deny', filter: 'keys/%c' }],
  });
});

describe('a password file', () => {
  test('has plain-text passwords only if asked', () => {
    const file = Buffer.from('a:s3cret:with $ and #');
    expect(parsePasswordFile(file, true).entries).toEqual([{ line: 1, name: 'a', password: 's3cret:with $ and #' }]);
    expect(summary(parsePasswordFile(file, false))).toEqual(['1 skipped']);
  });

  test('lists unusable lines without their secrets, and never takes a hash for a password', () => {
    const lines = [
      's3cret',
      ':s3cret',
      'a:',
      'b:$7$101$s3cret',
      'c:$2y$10$s3cret',
      'd:{SHA}s3cret',
      'e:s3cret',
      'e:other',
    ];
    const text = [...lines, 'f\xfc:s3cret', `g:${'s'.repeat(1025)}`].join('\n');
    const file = parsePasswordFile(Buffer.from(text, 'latin1'), true);
    expect(file.entries).toEqual([]);
    expect(new Set(file.findings.map(({ line }) => line)).size).toBe(10);
    expect(JSON.stringify(file.findings)).not.toContain('s3cret');
  });
});

describe('an ACL file', () => {
  test.each([
    'Topic deny a',
    'usr bob',
    'topic\u00A0deny a',
    'user',
    'topic Deny a',
    'topic deny\ta',
    'topic living room',
    'topic deny a/# # comment',
    'pattern deny a+/b',
    `topic deny ${'a/'.repeat(256)}#`,
    `topic ${'a'.repeat(1025)}`,
  ])('has an error in the line %#', (line) => {
    expect(summary(parseAclFile(Buffer.from(`topic #\n${line}`)))).toEqual(['2 error']);
  });

  test('gives no rules to the literal users anonymous and *', () => {
    const result = translate('user anonymous\ntopic #\nuser *\ntopic #');
    expect([result.rules, summary(result)]).toEqual([[], ['2 skipped', '4 skipped']]);
  });

  test('becomes rules with the denials first', () => {
    expect(translate('user a\ntopic read #\ntopic deny b').rules.map(({ effect }) => effect)).toEqual([
      'deny',
      'allow',
    ]);
  });

  test('has a note for each line about a name that is reserved here', () => {
    expect(summary(translate('topic $delayed/#\ntopic $other/#\npattern $queue/%u'))).toEqual(['1 note', '3 note']);
  });

  test.each(['#', '+', '+/#', 'orders', 'orders/#', '%u', '%c/#'])(
    'opens no other topic with %s, in any release',
    (filter) => {
      const rule = translate(`pattern read ${filter}`).rules.at(-1);
      const principal = { name: 'orders', clientId: 'orders', tenant: 'default', host: '127.0.0.1' };
      const allows = (codec, isMqttOnly) =>
        new RuleBook([codec.decode(ruleCodec.encode(rule), '')]).decide(principal, 'none', 'read', {
          type: 'mqtt-topic',
          name: 'orders',
          isMqttOnly,
        }).allowed;
      expect([() => true, () => false, undefined].map((each) => allows(ruleCodec, each))).toEqual([true, false, false]);
      const earlierCodec = rowCodec('A', 1, ({ mqttOnly: _, ...known }) => known);
      expect(allows(earlierCodec, undefined)).toBe(false);
    },
  );

  const pathOf = (...levels) => fc.array(fc.constantFrom(...levels), { minLength: 1, maxLength: 2 });
  const USERS = ['a', 'b', 'a/b', 'a+'];
  const LEVELS = ['a', 'b', 'anonymous', '$x', '%u'];
  const TOPICS = LEVELS.flatMap((x) => [x, ...LEVELS.flatMap((y) => [`${x}/${y}`, `${x}/${y}/a`, `${x}/${y}/b`])]);
  const entry = fc.record({
    owner: fc.constantFrom(undefined, 'pattern', 'pattern', ...USERS),
    access: fc.constantFrom('read', 'write', 'readwrite', 'deny'),
    filter: fc
      .tuple(pathOf('a', 'b', '+', '+', '$x', '%u', '%c'), fc.constantFrom('', '/#'))
      .map(([levels, end]) => levels.join('/') + end),
  });

  /** mosquitto 2.0's decision. The suite mqtt-clients asks the real one. */
  function mosquittoAllows(entries, { user, clientId, operation, topic }) {
    const own = entries.filter(({ owner }) => owner === user);
    const patterns = entries
      .filter(({ owner, filter }) => owner === 'pattern' && !user?.includes('+') && (user || !filter.includes('%u')))
      .map((each) => ({ ...each, filter: each.filter.replaceAll('%u', user).replaceAll('%c', clientId) }));
    for (const list of [own, patterns]) {
      const matching = list.filter(({ filter }) => filterMatches(filter, topic));
      if (matching.some(({ access }) => access === 'deny')) return false;
      if (matching.some(({ access }) => access.includes(operation))) return true;
    }
    return false;
  }

  test('never allows more than in mosquitto, and less only with a finding', async () => {
    const property = fc.property(fc.array(entry, { maxLength: 5 }), fc.boolean(), (entries, limitsPatterns) => {
      const lines = entries
        .toSorted((a, b) => Number(a.owner !== undefined) - Number(b.owner !== undefined))
        .map(({ owner, access, filter }) =>
          owner === 'pattern'
            ? `pattern ${access} ${filter}`
            : `${owner ? `user ${owner}\n` : ''}topic ${access} ${filter}`,
        );
      const { rules, findings } = translate(lines.join('\n'), USERS, limitsPatterns);
      const book = new RuleBook(rules);
      const wrong = [];
      for (const user of [undefined, ...USERS])
        for (const clientId of ['b', 'b/a'])
          for (const operation of ['read', 'write'])
            for (const topic of TOPICS) {
              const question = { user, clientId, operation, topic };
              const principal = { name: user ?? 'anonymous', tenant: 'default', clientId };
              const { allowed } = book.decide(principal, 'none', operation, {
                type: 'mqtt-topic',
                name: topic,
                isMqttOnly: () => true,
              });
              // the manual describes client ids with a slash
              const mayAllowLess = findings.length > 0 || clientId.includes('/');
              if (allowed !== mosquittoAllows(entries, question) && (allowed || !mayAllowLess))
                wrong.push({ ...question, allowed });
            }
      expect(wrong.slice(0, 1)).toEqual([]);
    });
    await fc.assert(property, { seed, numRuns: cases(400) });
  });
});

test('random files cause no exception and no invalid rule, and every password line is accounted for', async () => {
  const word = fc.constantFrom(
    ...['\nuser ', '\ntopic ', '\npattern ', 'deny ', 'read ', '\n', '\r', ' ', '\t', '/', '#', '+', '%u', '%c'],
    ...[':', '$6$', '$7$1$', '$', 'QQ==', '\uFEFF', '\u00A0', '\0', '*', '__proto__'],
  );
  const text = fc.array(fc.oneof({ arbitrary: word, weight: 9 }, { arbitrary: fc.string(), weight: 1 }), {
    size: 'medium',
  });
  const bytes = fc.oneof(
    fc.uint8Array(),
    text.map((words) => Buffer.from(words.join(''))),
  );
  const property = fc.property(bytes, (file) => {
    const { entries, names, findings } = parsePasswordFile(file, true);
    expect(entries.length + findings.length).toBeGreaterThanOrEqual(names.length);
    const { rules } = rulesOfAcl(parseAclFile(file), { names, withheld: new Set() });
    expect(rules.filter((rule) => ruleProblem(rule) !== undefined)).toEqual([]);
  });
  await fc.assert(property, { seed, numRuns: cases(4000) });
});

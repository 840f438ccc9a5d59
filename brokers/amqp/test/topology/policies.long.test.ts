import { expect, test } from 'vitest';
import { parseTable, tableToJson } from '../../src/management/json.ts';
import { exportPolicies } from '../../src/management/policies.ts';
import { Catalog } from '../../src/topology/catalog.ts';
import { saveTable } from '../../src/topology/fields.ts';
import { compilePattern, patternFor } from '../../src/topology/policies/pattern.ts';
import { PolicySet } from '../../src/topology/policies/policy-set.ts';

const saved = (json) => saveTable(parseTable(json));
const policy = (name, pattern, definition = { expires: 1 }, more = {}) => ({
  kind: 'policy',
  vhost: '/',
  name,
  isOperator: false,
  pattern,
  applyTo: 'all',
  priority: 0,
  definition: saved(definition),
  user: { name: 'admin' },
  ...more,
});
const queue = (name, more = {}) => ({
  kind: 'queue',
  vhost: '/',
  name,
  id: name,
  durable: true,
  arguments: [],
  ...more,
});

function seeded(seed) {
  let state = seed;
  return (items) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return items[(state >>> 8) % items.length];
  };
}

function newCatalog() {
  const changed = [];
  const open = ({ name }) => ({ argumentsChanged: () => changed.push(name), close() {} });
  const catalog = new Catalog({ open, topicOf: (_, name) => name });
  const set = (key, entry) => {
    catalog.set(key, entry);
    return Array.from(catalog.reapplyPolicies('/')).length;
  };
  return { catalog, changed, set, argumentsOf: (name) => tableToJson(catalog.byId(name).identity.arguments) };
}

test('a random pattern is either refused, or matches the same names as in JavaScript', () => {
  const pick = seeded(1);
  const parts = [
    'a',
    'b',
    '.',
    '.*',
    '\\.',
    '|',
    '$',
    '(a|b)',
    '[)|]',
    '\\)',
    '(?!a)',
    '(?=b)',
    'b+',
    '(',
    ')',
    '(?<!a)',
  ];
  const text = (from, most) => Array.from({ length: pick([0, 1, 2, 3].slice(0, most + 1)) }, () => pick(from)).join('');
  const forms = [
    (x, y) => x + y,
    (x, y) => `^${x}${y}`,
    (x, y) => `^(?!${x})${y}`,
    (x, y) => `^(?=${x})${y}`,
    (x) => `^((?!${x}).)*$`,
    (x, y) => `^(${x}|${y})$`,
  ];
  let compared = 0;
  for (let round = 0; round < 3000; round++) {
    const source = pick(forms)(text(parts, 3), text(parts, 3));
    try {
      compilePattern(source);
      RegExp(source);
    } catch (error) {
      expect(error.message).toMatch(/the pattern is invalid|Invalid regular expression/);
      continue;
    }
    const [pattern, expected] = [compilePattern(source), new RegExp(source)];
    compared++;
    for (const name of ['a', 'b', 'ab', 'ba', 'a.b', 'bb', ')', 'b|', 'c'])
      expect(pattern.test(name), `${source} on ${name}`).toBe(expected.test(name));
  }
  expect(compared).toBeGreaterThan(1200);
});

test("RabbitMQ's usual ways to exclude names work, and a pattern that would backtrack finishes", () => {
  for (const source of ['^(?!amq\\.).*', '^(?!.*gen$)', '^((?!gen).)*$', '.*(?<!gen)$'])
    expect(['orders', 'amq.gen'].map(compilePattern(source).test), source).toEqual([true, false]);
  expect(compilePattern('^(a+)+$').test(`${'a'.repeat(254)}!`)).toBe(false);
  const names = Array.from({ length: 10_000 }, (_, at) => `q.(${at})|`);
  expect(['q.(9999)|', 'qx(1)|'].map(compilePattern(patternFor(names)).test)).toEqual([true, false]);
});

test('patterns and policies beyond the limits are refused', () => {
  expect(() => compilePattern('a'.repeat(1025))).toThrow('longer than 1024');
  for (const source of ['a{1000}'.repeat(100), '(a{30}){33}b{200}'])
    expect(() => compilePattern(source)).toThrow('too complex');
  expect(() => compilePattern('\\pL'.repeat(33))).toThrow('Unicode classes');
  expect(() => compilePattern('(?i)[a-\\x{10fff}]')).toThrow('only ASCII');
  expect(compilePattern('(?i)^[a-z]$').test('Q')).toBe(true);
  const [many, complex] = [new PolicySet(), new PolicySet()];
  for (let at = 0; at < 1000; at++) many.add(policy(`p${at}`, `^orders\\.q${at}`));
  many.checkLimits(policy('p0', 'x'));
  expect(() => many.checkLimits(policy('more', 'x'))).toThrow('at most 1000 policies');
  expect(() => {
    for (let at = 0; at < 40; at++) {
      complex.checkLimits(policy(`p${at}`, '.{900}'));
      complex.add(policy(`p${at}`, '.{900}'));
    }
  }).toThrow('too complex in total');
});

test('after any sequence of changes, a node that followed them agrees with one that has just started', () => {
  const pick = seeded(2);
  const names = ['a', 'ab', 'b'];
  const running = newCatalog();
  for (const name of names) running.set(name, queue(name));
  const rows = new Map();
  for (let round = 1; round <= 500; round++) {
    const key = pick(['p', 'q', 'r', 's']);
    const definition = pick([{ expires: round }, { expires: round }, { 'delivery-limit': 1 }]);
    const entry = pick([0, 1, 1])
      ? policy(key, pick(['^a', 'b', '']), definition, { priority: pick([0, 1]) })
      : undefined;
    rows.set(key, entry);
    running.catalog.set(key, entry);
    if (pick([true, false])) continue;
    running.set(key, entry);
    const started = newCatalog();
    for (const row of rows) started.catalog.set(...row);
    for (const name of names) started.catalog.set(name, queue(name));
    expect(names.map(running.argumentsOf)).toEqual(names.map(started.argumentsOf));
  }
});

test('with 10,000 queues, an update yields after each and touches only those whose policy changed', () => {
  const { catalog, changed, set } = newCatalog();
  for (let at = 0; at < 10_000; at++) catalog.set(`q${at}`, queue(`q${at}`));
  expect(set('all', policy('all', '^q'))).toBeGreaterThanOrEqual(10_000);
  expect(changed.splice(0)).toHaveLength(10_000);
  set('one', policy('one', '^q77$', { expires: 2 }, { priority: 1 }));
  expect(changed).toEqual(['q77']);
});

test('arguments from an import under an earlier release apply, and are exported, while no policy matches', () => {
  const { catalog, set, argumentsOf } = newCatalog();
  set('old', queue('old', { policy: saved({ 'x-max-length': 5 }) }));
  const exported = () => exportPolicies(catalog.hosts(), [catalog.byId('old')]);
  expect(argumentsOf('old')).toEqual({ 'x-max-length': 5 });
  expect(exported()).toMatchObject([{ pattern: '^(old)$', 'apply-to': 'queues', definition: { 'max-length': 5 } }]);
  set('new', policy('new', 'old', { 'message-ttl': 9 }));
  expect(argumentsOf('old')).toEqual({ 'x-message-ttl': 9 });
  expect(exported()).toMatchObject([{ name: 'new' }]);
});

test('an imported dead-letter exchange stays, with its user, until a policy names another', () => {
  const { catalog, set, argumentsOf } = newCatalog();
  const [key, exchange] = [{ 'x-dead-letter-routing-key': 'k' }, { 'x-dead-letter-exchange': 'dead' }];
  set('old', queue('old', { arguments: saved(key), policy: saved({ ...exchange, 'x-max-length': 5 }) }));
  set('all', policy('all', '', { 'ha-mode': 'all' }));
  expect(argumentsOf('old')).toEqual({ ...key, ...exchange });
  expect(catalog.byId('old').identity.hasPolicyRoute).toBe(false);
  set('all', policy('all', '', { 'dead-letter-exchange': 'other' }));
  expect(argumentsOf('old')).toEqual({ ...key, 'x-dead-letter-exchange': 'other' });
});

/** Compares the answers of a release (ROBUST_TEST_RELEASE, or the latest) with those of this code. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from 'vitest';
import { BIN } from '../../support/server-process.ts';
import { LATEST, requireRelease } from '../upgrade/release.ts';
import { ACCEPTED, NEVER_SUCCEEDS } from './exceptions.ts';
import { type Answer, isSuccess, lostFacts } from './facts.ts';
import { surfaceOf, waysOf } from './surface.ts';

const RELEASE = process.env.ROBUST_TEST_RELEASE ?? LATEST;
/** The answers are kept, to be read after a failure. */
const ANSWERS = join(import.meta.dirname, '../../../.cache/comparison');
const TOUR_TIMEOUT_MS = 420_000;

const released: Answer[] = [];
const current: Answer[] = [];

beforeAll(async () => {
  mkdirSync(ANSWERS, { recursive: true });
  for (const layout of ['single', 'cluster']) {
    const tours = [tour('released', requireRelease(RELEASE), layout), tour('current', BIN, layout)];
    // a tour stops its own nodes, so wait for both
    await Promise.allSettled(tours);
    const [before, after] = await Promise.all(tours);
    released.push(...before);
    current.push(...after);
  }
});

test(`every route and --json command of ${RELEASE} has succeeded there, or is exempt`, () => {
  const ways = waysOf(surfaceOf(RELEASE));
  expect(ways.length).toBeGreaterThan(250);
  const succeeded = new Set(released.filter(isSuccess).map(({ way }) => way));
  const exempt = Object.keys(NEVER_SUCCEEDS).filter((way) => ways.includes(way));
  expect(ways.filter((way) => !succeeded.has(way)).sort()).toEqual(exempt.sort());
  expect(released.length, 'each answer has its own label').toBe(new Set(released.map(({ label }) => label)).size);
});

test(`no status, exit code, field, error code, metric or label of ${RELEASE} has changed or gone`, () => {
  const lost = lostFacts(released, current);
  const accepted = ACCEPTED[RELEASE] ?? [];
  expect(lost.filter((line) => !accepted.some(({ lines }) => lines.test(line)))).toEqual([]);
  const unused = accepted.filter(({ lines }) => !lost.some((line) => lines.test(line)));
  expect(unused, 'these differences are gone').toEqual([]);
});

test('no request causes an internal error', () => {
  expect(current.filter(({ status }) => status === 500 || status === 70).map(({ label }) => label)).toEqual([]);
});

const edit = (from: string | RegExp, to: string) => (answer: Answer) => ({
  ...answer,
  text: answer.text.replaceAll(from, to),
});

test.each([
  ['a renamed field', 'GET /api/v1/topics', edit('"name"', '"title"'), ['field .topics[].name string']],
  ['a changed type', 'topic describe made', edit(/"index":\d/g, '"index":"0"'), ['field .shards[].index number']],
  ['a changed status', 'POST /api/v1/topics', (one) => ({ ...one, status: 200 }), ['status 201 became 200']],
  ['a changed exit code', 'topic ls [no node]', (one) => ({ ...one, status: 1 }), ['status 4 became 1']],
  [
    'a changed error code',
    'topic describe missing',
    edit('TOPIC_UNKNOWN', 'UNKNOWN'),
    ['value .stderr.code TOPIC_UNKNOWN'],
  ],
  [
    'a dropped label',
    'GET /metrics',
    edit(/(?<=^robust_build_info\{)version=".*?",?/gm, ''),
    ['label robust_build_info version'],
  ],
  ['no loss in an added field', 'GET /api/v1/topics', edit('"name"', '"title":1,"name"'), []],
])('the comparison finds %s', (_, name, change, expected) => {
  const label = `single: ${name}`;
  const changed = current.map((answer) => (answer.label === label ? change(answer) : answer));
  expect(changed).not.toEqual(current);
  expect(lostFacts(current, changed)).toEqual(expected.map((fact) => `${label}: ${fact}`));
});

async function tour(name: string, bin: string, layout: string): Promise<Answer[]> {
  const file = join(ANSWERS, `${RELEASE}-${layout}-${name}.json`);
  const args = [join(import.meta.dirname, 'tour.ts'), bin, RELEASE, layout, file];
  await promisify(execFile)(process.execPath, args, { timeout: TOUR_TIMEOUT_MS });
  const answers: Answer[] = JSON.parse(readFileSync(file, 'utf8'));
  return answers.map((answer) => ({ ...answer, label: `${layout}: ${answer.label}` }));
}

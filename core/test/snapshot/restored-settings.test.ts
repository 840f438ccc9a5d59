import { expect, test } from 'vitest';
import { BUILT_IN_RETENTION_MS, isRetentionWritten } from '../../src/settings/written-retention.ts';
import { restoredOverrides } from '../../src/snapshot/restored-settings.ts';
import { restoredRow } from '../../src/snapshot/topic/restored-row.ts';
import { restoreAnnotations } from '../../src/topics/restored-start.ts';
import { withGuessedOrigin } from '../../src/topics/stored/carried-retention.ts';
import { topicOf } from '../../src/topics/table.ts';
import { DEFAULTS } from '../storage/harness.ts';

const retention = { ms: BUILT_IN_RETENTION_MS, bytes: -1 };
const policy = { rules: [], defaults: { ...DEFAULTS, retention: { ms: 1000, bytes: -1 } }, autoCreate: true };
const engines = new Map([['memory', { capabilities: {} }]]);

test.each([
  ['built in', {}, false],
  ['written', { retention }, true],
  ['stored by a restore of 0.1.3', { retention, annotations: restoreAnnotations([0]) }, false],
])('seven days that were %s mean the same after a restore under shorter defaults', (_, overrides, isWritten) => {
  const saved = withGuessedOrigin({
    id: 'a',
    name: 't',
    overrides,
    settings: { ...DEFAULTS, retention },
    shards: [{}],
  });
  const whole = { id: 'a', name: 't', shards: 1, overrides: restoredOverrides(saved, policy, engines) };
  for (const row of [whole, restoredRow(saved, { id: 'b', name: 'u' }, policy, engines)]) {
    const topic = topicOf(row, policy);
    expect([topic.settings.retention.ms, isRetentionWritten(topic)]).toEqual([retention.ms, isWritten]);
  }
});

test('a restored topic takes no larger messages than its archive does', () => {
  const archive = { ...DEFAULTS.archive, to: 'cold' };
  const saved = { name: 't', overrides: {}, settings: { ...DEFAULTS, maxMessageBytes: 3000, archive } };
  const withArchive = new Map([...engines, ['cold', { capabilities: { maxBatchBytes: 2000 } }]]);
  expect(restoredOverrides(saved, policy, withArchive)).toMatchObject({
    maxMessageBytes: 2000,
    archive: { to: 'cold' },
  });
});

test.each([
  ['directory', 'directory'],
  ['gone', 'none'],
])('a table that a rule put in %s is restored to %s, with its other settings', (was, to) => {
  const table = { every: 5000, schema: 'rows' };
  const saved = { name: 't', overrides: {}, settings: { ...DEFAULTS, table: { ...table, to: was } } };
  expect(restoredOverrides(saved, policy, engines).table).toMatchObject({ ...table, to });
});

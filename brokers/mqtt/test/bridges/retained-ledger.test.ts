import { expect, test } from 'vitest';
import { RetainedLedger } from '../../src/bridges/retained-ledger.ts';

const value = (text) => ({ topic: 'a', payload: Buffer.from(text), properties: {} });

test.each([
  ['an unchanged value is not repeated', 'found x, replay, in x', '', false],
  ['a live message with the same value passes', 'found x, replay, in x, in x', 'x', false],
  ['a queued change is stored once', 'found x, in y, replay, in y', 'y', false],
  ['a change that was not queued arrives', 'found x, replay, in y', 'y', false],
  ['a value that the other broker lacks is sent', 'found x, replay', '', true],
  ['the replay does not undo a change made during it', 'found x, replay, out y, in x', '', false],
  ['a second replay restores a change of ours', 'replay, in x, out y, in x, again, back y', 'xxy', false],
  ['it does so without loop marks', 'replay, out y, in x, again, in y', 'xy', false],
  ['it does not repeat a newer value of theirs', 'replay, out y, in x, again, in x', 'x', false],
  ['it does not repeat a value of ours', 'found x, replay, out y, in x, again, in y', '', false],
  ['a value that stays in doubt is sent', 'replay, out y, in x', 'x', true],
  ['a live message passes after a replayed change', 'found x, replay, in y, in y', 'yy', false],
  ['our change wins if both sides have changed', 'found x, out x, in y, replay, back x', 'yx', false],
  ['our deletion wins over their queued change', 'drain, out , in y, drained, replay', 'y', 'deleted'],
  ['it wins over a value that arrived before it was read', 'in y, out , replay', 'y', 'deleted'],
  ['a value that they still have stays', 'in y, out , replay, in y', 'y', false],
  ['so does one that arrived after it went out', 'drain, out , drained, in y, replay', 'y', true],
  ['an outdated value of ours is replaced', 'found y, replay, back x', '', true],
])('%s', (_, steps, expected, outcome) => {
  const ledger = new RetainedLedger(5);
  let [stored, here] = ['', ''];
  for (const [step, text] of steps.split(', ').map((one) => one.split(' '))) {
    if (step === 'replay') ledger.replay = { filters: ['#'], isExpected: true };
    else if (step === 'again') ledger.restartReplay();
    else if (step.startsWith('drain')) ledger.isDraining = step === 'drain';
    else if (step === 'found') ledger.found(value(text));
    else if (step === 'out') ledger.sent(value(text), true);
    else if (ledger.received('a', value(text), step === 'back')) stored += text;
    else continue;
    here = text || here;
  }
  expect([stored, ledger.isDeleted(value(here)) ? 'deleted' : ledger.isMissing(value(here))]).toEqual([
    expected,
    outcome,
  ]);
});

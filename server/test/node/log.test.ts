import { StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { createLogger } from '../../src/node/logger.ts';

function logged(format: 'text' | 'json', write: (logger: ReturnType<typeof createLogger>) => void): string {
  let text = '';
  const sink = {
    write: (line: string) => {
      text += line;
    },
  };
  write(createLogger({ level: 'info', format }, sink, new VirtualClock()));
  return text;
}

test('text lines are for people, JSON lines for machines', () => {
  const write = (logger: ReturnType<typeof createLogger>): void => {
    logger.debug({}, 'unseen');
    logger.child({ engine: 'local' }).warn({ bytes: 5, path: 'a b' }, 'slow disk');
  };
  expect(logged('text', write)).toMatch(/^\d{4}-.*Z warn {2}slow disk engine=local bytes=5 path="a b"\n$/);
  expect(JSON.parse(logged('json', write))).toMatchObject({
    level: 'warn',
    engine: 'local',
    bytes: 5,
    msg: 'slow disk',
  });
});

test('an error keeps its stack', () => {
  expect(logged('text', (logger) => logger.error({ err: new Error('boom') }, 'it failed'))).toMatch(
    /it failed\n {2}Error: boom\n {6}at /,
  );
});

test('a typed error is logged with its code and hint', () => {
  const error = new StorageError('STORE_DENIED', 'no', { hint: 'Set credentials' });
  expect(logged('text', (logger) => logger.error({ err: error }, 'it failed'))).toMatch(
    /StorageError: no\n {2}code: STORE_DENIED\n {2}what to do: Set credentials\n$/,
  );
  expect(JSON.parse(logged('json', (logger) => logger.error({ err: error }, 'it failed'))).err).toMatchObject({
    code: 'STORE_DENIED',
    hint: 'Set credentials',
  });
});

test('a summary of repeats is one line of text', () => {
  const text = logged('text', (logger) => {
    for (const _ of [1, 2, 3]) logger.warn({ err: new StorageError('STORE_DENIED', 'no') }, 'it failed');
    logger.flush();
  });
  expect(text).toMatch(
    /STORE_DENIED\n\S+ warn {2}it failed repeated=2 seconds=0 lastAt=\S+ code=STORE_DENIED error=no\n$/,
  );
});

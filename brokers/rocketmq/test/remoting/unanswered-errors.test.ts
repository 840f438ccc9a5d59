import { StorageError, silentLogger } from '@robustmq/core';
import { expect, test } from 'vitest';
import { refusalOf } from '../../src/model/refusal.ts';
import { malformed, Request } from '../../src/remoting/codes.ts';
import { errorWouldSkipMessages } from '../../src/remoting/unanswered-errors.ts';

const QUERY = { code: Request.QUERY_CONSUMER_OFFSET, language: 'JAVA' };

test.each([
  ['does not run this broker', 'NOT_SUPPORTED'],
  ['is down', 'NODE_DOWN'],
  ['is busy', 'BACKPRESSURE'],
])("an offset query gets no error response while the group's node %s", (_, code) => {
  expect(errorWouldSkipMessages(QUERY, refusalOf(new StorageError(code, 'failed'), silentLogger))).toBe(true);
});

test('a malformed offset query gets an error response', () => {
  expect(errorWouldSkipMessages(QUERY, malformed('queueId is missing'))).toBe(false);
});

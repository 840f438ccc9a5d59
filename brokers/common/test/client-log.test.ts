import type { Logger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { beforeEach, describe, expect, it } from 'vitest';
import { ClientLog, LogLimit } from '../src/net/client-log.ts';

let clock: VirtualClock;
let lines: object[];

const logger: Logger = {
  debug: (fields, message) => lines.push({ message, ...fields }),
  info: (fields, message) => lines.push({ message, ...fields }),
  warn: (fields, message) => lines.push({ message, ...fields }),
  error: (fields, message) => lines.push({ message, ...fields }),
  child: (own) => ({ ...logger, info: (fields, message) => logger.info({ ...own, ...fields }, message) }),
};

beforeEach(() => {
  clock = new VirtualClock();
  lines = [];
});

describe('logging caused by clients', () => {
  it('is limited to one line per minute, kind and client, and the next line has the suppressed count', async () => {
    const limit = new LogLimit(clock);
    // an old client that keeps reconnecting, from a different port each time
    for (let i = 0; i < 177; i++) {
      const log = new ClientLog(limit, logger.child({ peer: `10.0.0.1:${i}` }), '10.0.0.1');
      log.clientId = 'old';
      log.info({ why: i }, 'closing a connection');
      await clock.advance(90);
    }
    expect(lines).toEqual([{ message: 'closing a connection', peer: '10.0.0.1:0', clientId: 'old', why: 0 }]);
    const log = new ClientLog(limit, logger, '10.0.0.1');
    log.info({}, 'closing a connection');
    log.clientId = 'old';
    log.warn({}, 'something else');
    expect(lines.slice(1)).toEqual([
      { message: 'closing a connection' },
      { message: 'something else', clientId: 'old' },
    ]);
    await clock.advance(60_000);
    log.info({}, 'closing a connection');
    expect(lines.at(-1)).toEqual({ message: 'closing a connection', clientId: 'old', suppressed: 176 });
  });

  it('uses bounded memory for any number of clients, and counts every suppressed line', async () => {
    const limit = new LogLimit(clock, { maxLines: 10 });
    const logError = (client: number) => new ClientLog(limit, logger, `host-${client}`).error({}, 'refused');
    for (let client = 0; client < 1000; client++) for (let i = 0; i < 3; i++) logError(client);
    // ten clients, plus one line for all the others
    expect(lines).toHaveLength(11);
    await clock.advance(60_000);
    // evicts the first client
    logError(5000);
    const others = 990 * 3 - 1;
    expect(lines.at(-1)).toEqual({ message: 'refused', suppressedOfOthers: others + 2 });
    logError(3);
    expect(lines.at(-1)).toEqual({ message: 'refused', suppressed: 2 });
  });

  it('does not limit debug lines', () => {
    const log = new ClientLog(new LogLimit(clock), logger, 'host');
    log.debug({}, 'x');
    log.debug({}, 'x');
    expect(lines).toHaveLength(2);
  });
});

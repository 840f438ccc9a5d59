import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { SendBufferGuard } from '../src/net/quic/send-buffer.ts';

test('stalled clients are disconnected oldest first, and only while the send buffer is full', async () => {
  const clock = new VirtualClock();
  const disconnected = [];
  let isFull = false;
  const write = () => streams[0]._doSend(Buffer.alloc(1), false);
  const guard = new SendBufferGuard({ _onWriteReady: write }, clock, (session) => {
    isFull = disconnected.push(session) < 2;
  });
  const streams = [0, 1, 2, 3, 4].map((session) => {
    const stream = {
      _nativeWriteWindow: {},
      _doSend: ({ length }) => (isFull ? 0 : length),
      _onNativeBlocked() {},
      _onNativeDrain() {},
      once() {},
    };
    guard.watch(session, stream);
    return stream;
  });
  for (const index of [0, 3, 1, 4, 2]) streams[index]._onNativeBlocked();
  streams[0]._onNativeDrain();
  write();
  await clock.advance(60_000);
  expect(disconnected).toEqual([]);
  isFull = true;
  write();
  await clock.advance(60_000);
  expect([disconnected, clock.pending]).toEqual([[3, 1], 0]);
});

import { constants, type ServerHttp2Stream } from 'node:http2';
import { PacketReservation } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Timer } from '@robustmq/core';
import type { ReceiveWindow } from './receive-window.ts';

/** The prefix of each message: `compressed u8 | length u32`. */
const PREFIX_BYTES = 5;

/**
 * Charges a call's large messages to the node's memory while grpc-js buffers them, and pauses the call while no memory
 * is available.
 */
export function reserveMemoryForIncoming(
  stream: ServerHttp2Stream,
  window: ReceiveWindow,
  { memory, clock }: Pick<BrokerContext, 'memory' | 'clock'>,
  maxBytes: number,
): void {
  const reservation = new PacketReservation(memory, clock);
  let [prefixSeen, length, missing] = [0, 0, 0];
  let isWaiting = false;
  let deadline: Timer | undefined;

  function received(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      if (missing > 0) {
        const count = Math.min(missing, chunk.length - at);
        at += count;
        missing -= count;
        if (missing === 0) release();
        continue;
      }
      length = prefixSeen === 0 ? 0 : 256 * length + chunk.readUInt8(at);
      at++;
      prefixSeen = (prefixSeen + 1) % PREFIX_BYTES;
      if (prefixSeen === 0) missing = length;
    }
    // grpc-js rejects larger messages, and discards data that arrives after the response
    if (missing > 0 && length <= maxBytes && !stream.writableEnded && !stream.closed) reserve();
  }

  function reserve(): void {
    const waiting = isWaiting ? undefined : reservation.enter(length);
    if (waiting !== undefined) {
      if (!window.wait()) return void stream.close(constants.NGHTTP2_REFUSED_STREAM);
      isWaiting = true;
      void waiting.then(() => {
        isWaiting = false;
        window.resumed();
        if (missing === 0) release();
        setDeadline();
        stream.resume();
      });
    }
    if (isWaiting) stream.pause();
    else setDeadline();
  }

  function setDeadline(): void {
    if (Number.isFinite(reservation.dueAt))
      deadline ??= clock.timer(reservation.dueAt - clock.monotonic(), () => stream.close(constants.NGHTTP2_CANCEL));
  }

  function release(): void {
    reservation.leave();
    deadline?.cancel();
    deadline = undefined;
  }

  stream.on('data', received).once('close', () => {
    reservation.close();
    release();
  });
}

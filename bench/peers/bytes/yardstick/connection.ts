import assert from 'node:assert';
import { Socket } from 'node:net';
import type { Log } from './log.ts';
import { type Answer, Reader } from './wire.ts';

/** The request is valid only during the call. */
type Handler = (request: Reader, end: number, answer: Answer) => void;

interface Slot {
  response: Buffer | undefined;
  onSent: (() => void) | undefined;
}

const MAX_REQUEST_BYTES = 2 << 20;

/** Reads requests into one reused buffer, and sends the responses in order. Stops reading while the log is full. */
export function serve(accepted: Socket, log: Log, handle: Handler): void {
  const input = Buffer.allocUnsafe(2 * MAX_REQUEST_BYTES);
  const slots: Slot[] = [];
  let [start, end] = [0, 0];

  const nextAnswer = (): Answer => {
    const slot: Slot = { response: undefined, onSent: undefined };
    slots.push(slot);
    return (response, onSent) => {
      slot.response = response;
      slot.onSent = onSent;
      for (; slots[0]?.response; slots.shift()) socket.write(slots[0].response, slots[0].onSent);
    };
  };

  const take = (bytes: number): boolean => {
    end += bytes;
    while (end - start >= 4) {
      const size = 4 + input.readInt32BE(start);
      assert(size <= MAX_REQUEST_BYTES, 'the request is too large');
      if (end - start < size) break;
      handle(new Reader(input, start + 4), start + size, nextAnswer());
      start += size;
    }
    if (start === end || start > MAX_REQUEST_BYTES) {
      end = input.copy(input, 0, start, end);
      start = 0;
    }
    if (log.hasRoom) return true;
    log.onRoom(() => socket.resume());
    return false;
  };

  // Node offers `onread` only for new sockets, so a new one takes over the private handle of the accepted one
  const options = {
    handle: Reflect.get(accepted, '_handle'),
    onread: { buffer: () => input.subarray(end), callback: take },
  };
  const socket = new Socket(options);
  Reflect.set(accepted, '_handle', null);
  socket.on('error', () => {}).resume();
}

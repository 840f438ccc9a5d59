/**
 * The sending side of a session: writes deliveries as frames within the client's window, and tracks the unsettled ones.
 */
import { InFlightMap } from '@robustmq/core/internal/runtime';
import { tableSizeInMemory } from '../model/message.ts';
import type { Delivery } from '../model/port.ts';
import type { Transport } from './link.ts';
import { ACCEPTED, FAILED, type Outcome, outcomeOf, RELEASED } from './outcome.ts';
import { CODE, composite, type Fields, types } from './values.ts';

/** An upper bound for the frame header and transfer performative before a payload. */
const TRANSFER_OVERHEAD_BYTES = 64;
/** Limit on a session's unsettled deliveries. It is needed because a stream queue has no such limit of its own. */
const MAX_UNSETTLED = 65_536;
/** Limit on the annotations of one disposition, summed over the deliveries in its range. */
const MAX_ANNOTATIONS_WEIGHT = 1024 * 1024;

/** A link on which the broker sends deliveries. */
interface SendingLink {
  readonly handle: number;
  readonly isPresettled: boolean;
  /** Ends the link, because the annotations of a `modified` outcome cannot be kept. */
  readonly refuseAnnotations: (reason: string) => void;
}

interface PendingTransfer {
  readonly link: SendingLink;
  readonly settle: (outcome: Outcome) => void;
  readonly payload: Uint8Array[];
  bytesLeft: number;
  /** Assigned when its first frame is written. */
  id: number | undefined;
}

export class OutgoingTransfers {
  nextTransferId = 0;
  readonly #transport: Transport;
  readonly #channel: number;
  readonly #unsettled = new InFlightMap<number, Pick<PendingTransfer, 'link' | 'settle'>>();
  /** Deliveries that are not fully written yet. No link has credit while one waits here. */
  #sending: PendingTransfer[] = [];
  #nextDeliveryId = 0;
  /** How many more frames the client accepts. */
  #window: number;
  #hasEnded = false;

  constructor(transport: Transport, channel: number, window: number) {
    this.#transport = transport;
    this.#channel = channel;
    this.#window = window;
  }

  canSend(): boolean {
    const isOpen = this.#window > 0 && this.#sending.length === 0 && this.#unsettled.size < MAX_UNSETTLED;
    return isOpen && this.#transport.canSend();
  }

  isSending(link: SendingLink): boolean {
    return this.#sending.some((sending) => sending.link === link);
  }

  send(link: SendingLink, delivery: Delivery, payload: Uint8Array[], bytes: number): void {
    const settle: PendingTransfer['settle'] = ({ action, details }) =>
      delivery.settle(action, details?.headers ? { ...details, refused: link.refuseAnnotations } : details);
    this.#sending.push({ link, settle, payload, bytesLeft: bytes, id: undefined });
    this.#transport.delivered(bytes);
    this.flush();
  }

  flow(flow: Fields): void {
    this.#window = flow.requiredUint(1) - Math.max(0, (this.nextTransferId - (flow.uint(0) ?? 0)) | 0);
    this.flush();
  }

  flush(): void {
    for (let next = this.#sending[0]; next !== undefined && this.#window > 0; next = this.#sending[0]) {
      this.#writeFrame(next);
      if (next.bytesLeft > 0) continue;
      this.#sending.shift();
      if (next.link.isPresettled) next.settle(ACCEPTED);
    }
  }

  disposition(disposition: Fields): void {
    const first = disposition.requiredUint(1);
    const last = disposition.uint(2) ?? first;
    const isSettled = disposition.flag(3);
    const outcome = outcomeOf(disposition.fields(4));
    if (outcome === undefined && !isSettled) return;
    // a range may span four billion ids
    const span = (last - first) >>> 0;
    const ids =
      span < this.#unsettled.size
        ? Array.from({ length: span + 1 }, (_, i) => (first + i) >>> 0)
        : [...this.#unsettled.keys()].filter((id) => (id - first) >>> 0 <= span);
    if (outcome?.details && ids.length * tableSizeInMemory(outcome.details.headers) > MAX_ANNOTATIONS_WEIGHT) {
      // ending a link releases its deliveries
      for (const id of ids) this.#unsettled.get(id)?.link.refuseAnnotations('they exceed 1 MiB in one disposition');
      return;
    }
    for (const id of ids) {
      const held = this.#unsettled.get(id);
      this.#unsettled.delete(id);
      held?.settle(outcome ?? RELEASED);
    }
    if (isSettled || outcome === undefined) return;
    const range = [types.wrap_uint(first), types.wrap_uint(last)];
    this.#transport.write(
      this.#channel,
      composite(CODE.disposition, types.wrap_boolean(false), ...range, types.wrap_boolean(true), outcome.state),
    );
  }

  /** Called when the session ends. Deliveries that are still unsettled then count as failed, as after a crash. */
  end(): void {
    this.#hasEnded = true;
  }

  /** Requeues the link's unsettled and unsent deliveries. */
  release(link: SendingLink): void {
    const unsent = this.#sending.filter((sending) => sending.link === link);
    this.#sending = this.#sending.filter((sending) => sending.link !== link);
    for (const id of [...this.#unsettled.keys()]) {
      const held = this.#unsettled.get(id);
      if (held?.link === link && this.#unsettled.delete(id)) held.settle(this.#hasEnded ? FAILED : RELEASED);
    }
    for (const { id, settle } of unsent) if (id === undefined || link.isPresettled) settle(RELEASED);
  }

  #writeFrame(sending: PendingTransfer): void {
    const { link, settle } = sending;
    if (sending.id === undefined) {
      sending.id = this.#nextDeliveryId;
      this.#nextDeliveryId = (sending.id + 1) >>> 0;
      if (!link.isPresettled) this.#unsettled.set(sending.id, { link, settle });
    }
    const bytes = Math.min(sending.bytesLeft, this.#transport.maxFrameBytes - TRANSFER_OVERHEAD_BYTES);
    sending.bytesLeft -= bytes;
    const tag = Buffer.allocUnsafe(4);
    tag.writeUInt32BE(sending.id);
    const transfer = composite(
      CODE.transfer,
      types.wrap_uint(link.handle),
      types.wrap_uint(sending.id),
      types.wrap_binary(tag),
      types.wrap_uint(0),
      types.wrap_boolean(link.isPresettled),
      types.wrap_boolean(sending.bytesLeft > 0),
    );
    this.#window--;
    this.nextTransferId = (this.nextTransferId + 1) >>> 0;
    this.#transport.write(this.#channel, transfer, take(sending.payload, bytes));
  }
}

/** Removes the first `bytes` bytes from `pieces` and returns them. */
function take(pieces: Uint8Array[], bytes: number): Uint8Array[] {
  const taken: Uint8Array[] = [];
  for (let left = bytes, piece = pieces[0]; left > 0 && piece !== undefined; piece = pieces[0]) {
    if (piece.length <= left) pieces.shift();
    else pieces[0] = piece.subarray(left);
    taken.push(piece.length <= left ? piece : piece.subarray(0, left));
    left -= piece.length;
  }
  return taken;
}

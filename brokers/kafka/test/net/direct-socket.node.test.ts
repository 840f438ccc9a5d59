import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { FramePool, readDirectly } from '@robustmq/core/internal/runtime';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, expect, it } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { Frames } from '../../src/frames.ts';

let server: Server;

afterEach(() => new Promise((resolve) => server.close(resolve)));

/** Opens a server that reads frames, and a client socket connected to it. */
async function open(onFrame: (frame: Buffer, socket: Socket) => void, isDeferred = false) {
  const frames = new Frames(10_000_000, new FramePool(0));
  const used = { directly: 0 };
  const accepted = new Promise<Socket>((resolve) => {
    server = createServer((socket) => {
      const takeNow = () => {
        for (let frame = frames.next(() => true); frame instanceof Buffer; frame = frames.next(() => true))
          onFrame(frame, own);
      };
      // like a connection that must wait before it starts its next request
      const takeLater = () => {
        own.pause();
        setImmediate(() => {
          takeNow();
          own.resume();
        });
      };
      const take = isDeferred ? takeLater : takeNow;
      const own = readDirectly(socket, {
        get room() {
          return frames.room;
        },
        filled(bytes) {
          used.directly += bytes;
          frames.filled(bytes);
          take();
        },
        receive(chunk, isBorrowed) {
          frames.push(chunk, isBorrowed);
          take();
          frames.copyBorrowed();
        },
      });
      resolve(own);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  if (typeof address !== 'object' || address === null) throw new Error('no port');
  const client = connect(address.port, '127.0.0.1');
  return { client, used, socket: await accepted };
}

it(`frames of any size arrive intact and in order, and large ones are read directly into their buffer (seed ${seed})`, async () => {
  const random = new SeededRandom(seed);
  const sent = Array.from({ length: 60 }, (_, at) => {
    const size = 8 + Math.floor(random.next() * (random.next() < 0.5 ? 2000 : 900_000));
    const frame = Buffer.alloc(4 + size, at + 1);
    frame.writeInt32BE(size);
    return frame;
  });
  const got: Buffer[] = [];
  const { client, used, socket } = await open((frame, own) => {
    got.push(frame);
    // pausing a client loses no data
    if (got.length % 10 === 0) {
      own.pause();
      setImmediate(() => own.resume());
    }
  });
  const ended = once(socket, 'close');
  client.end(Buffer.concat(sent));
  await ended;
  expect(got.map((frame, at) => frame.equals(sent[at]?.subarray(4) ?? Buffer.of()))).toEqual(sent.map(() => true));
  expect(used.directly).toBeGreaterThan(1_000_000);
});

it('reading continues after a large frame was completed during a pause', async () => {
  const frame = Buffer.alloc(4 + 200_000, 1);
  frame.writeInt32BE(200_000);
  const sizes: number[] = [];
  const { client, socket } = await open(({ length }) => {
    if (sizes.push(length) === 3) client.end();
  }, true);
  client.write(Buffer.concat([frame, frame, frame]));
  await once(socket, 'close');
  expect(sizes).toEqual([200_000, 200_000, 200_000]);
});

it('responds until the client disconnects, then reports the close', async () => {
  const { client, socket } = await open((frame, own) => own.write(frame));
  client.write(Buffer.concat([Buffer.of(0, 0, 0, 9), Buffer.from('an answer')]));
  const [answer] = await once(client, 'data');
  expect(`${answer}`).toBe('an answer');
  expect(socket.remoteAddress).toBe('127.0.0.1');
  client.destroy();
  await once(socket, 'close');
});

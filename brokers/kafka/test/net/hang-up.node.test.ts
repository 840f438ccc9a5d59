import { readFile } from 'node:fs/promises';
import { connect as connectTcp } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { pretendCores } from '../../../../test/support/cores.ts';
import { CoreClient } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';
import { runBroker } from '../support/run-broker.ts';

const pem = (name) => fileURLToPath(new URL(`../../../../test/support/certificates/${name}.pem`, import.meta.url));

const secure = { tls: { certificate: pem('server'), key: pem('server-key') } };

test.each([
  ['TCP', connectTcp, {}, 2],
  ['TLS', connectTls, secure, 2],
  ['TLS on a thread', connectTls, secure, 8],
])(
  'a producer with acks=0 that disconnects right after its last request loses nothing over %s',
  async (_, connect, more, cores) => {
    onTestFinished(pretendCores(cores));
    const { broker, storage, port, memory } = await runBroker({ listeners: [{ host: '127.0.0.1', port: 0, ...more }] });
    onTestFinished(() => broker.close());
    const shard = storage.shard(await storage.createTopic('t'), 0);
    // as with a real disk, the connection ends before the first requests complete
    const append = shard.append.bind(shard);
    shard.append = (...what) => sleep(50).then(() => append(...what));
    const request = new CoreClient().frame(0, 8, produceTo('t', { acks: 0 }));
    const socket = connect({ host: '127.0.0.1', port, ca: await readFile(pem('authority')) });
    socket.resume().end(Buffer.concat(Array(50).fill(request)));
    const state = async () => [(await shard.offsets()).committed, memory.used];
    await expect.poll(state, { timeout: 10_000 }).toEqual([50, 0]);
  },
);

import rhea from 'rhea';
import { createQueue, DECLARE_QUEUE, enqueue, isEnqueued, VHOST_ACCESS } from './amqp-objects.ts';
import { Refused, unlessClosed } from './row.ts';

const next = (emitter, ...events) =>
  new Promise((resolve) => {
    for (const event of events) emitter.once(event, (context) => resolve({ ...context, event }));
  });

async function connectAmqp(ports, { user: username, password }) {
  const container = rhea.create_container().on('error', () => {});
  const connection = container.connect({ host: '127.0.0.1', port: ports.amqp, reconnect: false, username, password });
  const closed = next(connection, 'connection_error', 'disconnected');
  await unlessClosed(closed, next(connection, 'connection_open'));
  /**
   * Attaches a link in its own session, because a refusal may end the session. `event` waits for one of the given
   * events.
   */
  const attach = (role, options) => {
    const session = connection.create_session();
    session.begin();
    const link = session[`open_${role}`](options);
    const ended = Promise.race([next(link, `${role}_error`), next(session, 'session_error')]);
    const failed = ended.then(() => Promise.reject(errorOf(link.error ?? session.error)));
    failed.catch(() => {}); // This promise may reject while nothing awaits it.
    return { link, event: (...events) => unlessClosed(closed, Promise.race([next(link, ...events), failed])) };
  };
  return { closed, attach, close: () => connection.socket?.destroy() };
}

function errorOf({ condition, description }) {
  return new (condition === 'amqp:unauthorized-access' ? Refused : Error)(`${condition} ${description}`);
}

/** Builds a row that attaches a sender link first, and sends the message after the permissions have changed. */
const sender = (way, needs, target, to) => ({
  way,
  needs,
  given: VHOST_ACCESS,
  async start(a) {
    const { link, event } = a.client.attach('sender', { target });
    await event('sendable');
    return async () => {
      const outcome = event('accepted', 'rejected');
      link.send({ to, body: rhea.message.data_section(Buffer.from(a.id)) });
      const { delivery } = await outcome;
      if (delivery.remote_state?.error) throw errorOf(delivery.remote_state.error);
      if (!(await isEnqueued(a))) throw new Error('the message was accepted, but is not in the queue');
    };
  },
});

const rows = [
  sender('a sender to a queue', ['write topic'], '/queues/t-queue'),
  sender('a sender to an exchange', ['write topic', 'write topic e-*'], '/exchanges/e-shared/key'),
  sender('an anonymous sender', ['write topic'], {}, '/queues/t-queue'),
  {
    way: 'a sender that declares its queue',
    needs: ['create topic'],
    given: ['write topic'],
    ...DECLARE_QUEUE,
    use: (a) => a.client.attach('sender', { target: a.newTopic }).event('sendable'),
  },
  {
    way: 'a receiver',
    needs: ['read topic'],
    given: VHOST_ACCESS,
    prepare: createQueue,
    async start(a) {
      const { event } = a.client.attach('receiver', { source: `/queues/${a.topic}` });
      await event('receiver_open');
      const message = event('message');
      // This promise is awaited later, and must not count as an unhandled rejection until then.
      message.catch(() => {});
      return async () => {
        if (a.isRevoked) await message;
        await enqueue(a);
        await message;
      };
    },
  },
];

export const amqp10 = { name: 'AMQP 1.0', connect: connectAmqp, rows };

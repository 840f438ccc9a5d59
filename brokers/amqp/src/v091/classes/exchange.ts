import type { Channel } from '../channel.ts';
import { unexpectedMethod } from '../closing.ts';
import type { MethodOf } from '../codec/method.ts';
import { plainName } from './names.ts';

export async function onExchange(channel: Channel, method: MethodOf<'exchange'>): Promise<void> {
  const { host } = channel.port;
  switch (method.name) {
    case 'exchange.declare': {
      const { type, durable, autoDelete, internal } = method;
      const name = plainName(method.exchange);
      if (method.passive) await host.checkExchange(name);
      else await host.declareExchange({ name, type, durable, autoDelete, internal, arguments: method.arguments });
      break;
    }
    case 'exchange.delete':
      await host.deleteExchange(plainName(method.exchange), { ifUnused: method.ifUnused });
      break;
    case 'exchange.bind':
    case 'exchange.unbind':
      await host[method.name === 'exchange.bind' ? 'bind' : 'unbind']({
        source: plainName(method.source),
        destination: plainName(method.destination),
        destinationType: 'exchange',
        routingKey: method.routingKey,
        arguments: method.arguments,
      });
      break;
    default:
      throw unexpectedMethod(method);
  }
  if (!method.noWait) channel.send({ name: `${method.name}-ok` });
}

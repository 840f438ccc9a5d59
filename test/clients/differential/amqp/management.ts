/** The management API requests of a scenario with policies. Its virtual host is named after its prefix. */
import type { Broker } from '../protocol.ts';

export async function request(broker: Broker, method: 'PUT' | 'DELETE', path: string, body?: object): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${broker.httpPort?.()}/api/${path}`, {
    method,
    body: JSON.stringify(body),
    headers: {
      'content-type': 'application/json',
      // a kept connection would not survive a restart
      connection: 'close',
      ...(broker.isOriginal && { authorization: `Basic ${btoa('guest:guest')}` }),
    },
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return response.status;
}

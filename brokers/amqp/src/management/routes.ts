/**
 * The subset of RabbitMQ's management HTTP API that tools need most, with the same response shapes and status codes.
 */
import type { HttpResponse, HttpRoute } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { bindingEndpoints } from './bindings.ts';
import { Call, type ManagementContext } from './call.ts';
import { definitionEndpoints } from './definitions.ts';
import { exchangeEndpoints } from './exchanges.ts';
import { messageEndpoints } from './messages.ts';
import { nodeEndpoints } from './node.ts';
import { queueEndpoints } from './queues.ts';

export function managementRoutes(managed: ManagementContext): HttpRoute[] {
  const endpoints = [
    nodeEndpoints,
    queueEndpoints,
    exchangeEndpoints,
    bindingEndpoints,
    messageEndpoints,
    definitionEndpoints,
  ];
  return endpoints.flat().map(({ handle, ...described }) => ({
    ...described,
    handle: async (request) => {
      try {
        return await handle(new Call(managed, request));
      } catch (error) {
        if (error instanceof AmqpError) return errorResponse(error);
        throw error;
      }
    },
  }));
}

function errorResponse({ reply, message: reason }: AmqpError): HttpResponse {
  if (reply === 'NOT_FOUND') return { status: 404, body: { error: 'Object Not Found', reason } };
  if (reply === 'ACCESS_REFUSED' || reply === 'NOT_ALLOWED')
    return { status: 401, body: { error: 'not_authorised', reason } };
  if (reply === 'INTERNAL_ERROR') return { status: 503, body: { error: 'unavailable', reason } };
  return { status: 400, body: { error: 'bad_request', reason } };
}

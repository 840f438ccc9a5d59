import { autoCreateTopic, createTopicFor } from '@robustmq/broker-common/internal/topics';
import type { StorageAdapter, Topic } from '@robustmq/core';
import type { FastifyRequest } from 'fastify';
import { allow } from '../../admin/allow.ts';

/**
 * The topic that a request is authorized to write to. Auto-creating it requires the create permission.
 * @throws NOT_AUTHORIZED, TOPIC_UNKNOWN, TOPIC_INVALID
 */
export async function topicToWrite(request: FastifyRequest, storage: StorageAdapter, name: string): Promise<Topic> {
  const { client, server } = request;
  const known = storage.topic(name);
  if (known !== undefined) return known;
  if (client === undefined) return createTopicFor({ storage }, name, { mode: 'auto' });
  allow(request, 'create', name);
  return autoCreateTopic({ storage, authorizer: server.access }, client, name);
}

/** Shows what durable readers keep beyond their topics' retention. */

import { nodeFileSystem } from '@robustmq/core';
import { Loop } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import { roughSize } from '../../cli/progress.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { answerForRetries, answerForSessions } from './absent-broker.ts';

/** Together, readers hold much if that is this many bytes, or this part of the data disk's free space. */
const MUCH_BYTES = 2 ** 30;
const MUCH_OF_FREE_SPACE = 0.25;
/** A reader is named only if it holds this part of what the largest does. Many small ones can hold much together. */
const SHARE_OF_LARGEST = 0.1;
const MAX_WARNINGS = 5;
const MAX_READER_LENGTH = 200;
const INTERVAL_MS = 5000;

export const feature: NodeFeature = (_app, context, parts) => {
  const { machineClock: clock, logger, readiness, shutdown, config } = parts;
  if (!config.brokers.some(({ definition }) => definition.name === 'mqtt'))
    parts.featureSteps.push({ prepare: answerForSessions });
  if (!config.brokers.some(({ definition }) => definition.name === 'rocketmq'))
    parts.featureSteps.push({ prepare: answerForRetries });
  let freeBytes = Number.POSITIVE_INFINITY;
  const held = (): { readonly topic: string; readonly reader: string; readonly bytes: number }[] => {
    if (readiness.phase !== 'running') return [];
    const storage = context.storage();
    return servicesOf(storage)
      .readers.held.list()
      .flatMap(({ topicId, reader, bytes }) => {
        const topic = storage.topicById(topicId)?.name;
        return topic === undefined ? [] : { topic, reader: reader.slice(0, MAX_READER_LENGTH), bytes };
      });
  };
  const total = (): number => Math.round(held().reduce((sum, { bytes }) => sum + bytes, 0));
  const round = async (): Promise<void> => {
    if (total() > 0) freeBytes = await nodeFileSystem.freeBytes(config.data);
  };
  const loop = new Loop({ name: 'free space for readers', intervalMs: INTERVAL_MS, clock, logger, round });
  loop.start();
  shutdown.add(loop.name, async () => void loop.stop());
  context.metrics.gauge(
    'robust_reader_held_bytes',
    'Bytes that would have been deleted, but for a session, queue, bridge, dead letter or table that still needs them',
    total,
  );
  readiness.warningSources.push(() => {
    if (total() < Math.min(MUCH_BYTES, freeBytes * MUCH_OF_FREE_SPACE)) return [];
    const largest = held().slice(0, MAX_WARNINGS);
    const minBytes = (largest[0]?.bytes ?? 0) * SHARE_OF_LARGEST;
    return largest
      .filter(({ bytes }) => bytes >= minBytes)
      .map(({ topic, reader, bytes }) => ({
        code: 'READER_HOLDS_MUCH',
        where: topic,
        detail: `${roughSize(bytes)} that would have been deleted are kept for ${reader}`,
      }));
  });
};

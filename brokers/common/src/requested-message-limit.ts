/**
 * A client may ask for a higher `maxMessageBytes` than the topic's engine allows. The setting is then the engine's
 * limit, and an annotation keeps the request.
 */
import type { Topic, TopicOverrides } from '@robustmq/core';

/** The annotation's value is `REQUESTED/EFFECTIVE`, both in bytes. */
const ANNOTATION = 'kafka.max.message.bytes.capped';

/** @param limit the highest `maxMessageBytes` that the topic can have */
export function capMessageBytes(overrides: TopicOverrides, limit: number): TopicOverrides {
  const requested = overrides.maxMessageBytes;
  if (requested === undefined) return overrides;
  const isCapped = requested !== null && requested > limit;
  return {
    ...overrides,
    maxMessageBytes: isCapped ? limit : requested,
    annotations: { ...overrides.annotations, [ANNOTATION]: isCapped ? `${requested}/${limit}` : null },
  };
}

/**
 * The limit that the client requested, if the setting was capped. Undefined otherwise, or if a tool has since changed
 * the setting without removing the annotation.
 */
export function requestedMessageBytes({ annotations, settings, origins }: Topic): number | undefined {
  const [requested, effective] = annotations?.[ANNOTATION]?.split('/').map(Number) ?? [];
  return origins.maxMessageBytes === 'topic' && effective === settings.maxMessageBytes ? requested : undefined;
}

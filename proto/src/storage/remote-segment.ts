import type { SegmentOffsets, SegmentRead, SegmentReader, SegmentState } from '@robustmq/core';
import { encodeNodeMessage } from '@robustmq/core/internal/runtime';
import type { NodeLinks } from '../node-links.ts';
import { decodeMessage, type Json, numberIn } from './message.ts';
import { SEGMENT_QUERY, SEGMENT_READ } from './services.ts';

/** Opens a sealed segment on another node's disk. @throws the same errors as `openReader` */
export async function openRemoteSegment(
  links: NodeLinks,
  node: number,
  segment: { readonly instance: string; readonly id: string },
): Promise<SegmentReader> {
  const query = async (json: Json): Promise<ReturnType<typeof decodeMessage>> =>
    decodeMessage(await links.call(node, SEGMENT_QUERY, encodeNodeMessage({ ...segment, ...json })));
  // the segment is sealed, so its offsets never change
  const offsets = (await query({ what: 'offsets' })).json.answer as SegmentOffsets;
  return {
    offsets: () => offsets,
    state: async (): Promise<SegmentState> => (await query({ what: 'state' })).data,
    read: async (from, { maxBytes, signal }): Promise<SegmentRead> => {
      const request = encodeNodeMessage({ ...segment, from, maxBytes });
      // bulk reads of old data must not delay new data
      const answer = await links.call(node, SEGMENT_READ, request, { bulk: true, ...(signal && { signal }) });
      const { json, data } = decodeMessage(answer);
      return { bytes: data, next: numberIn(json, 'next') };
    },
    offsetForTimestamp: async (timestamp) =>
      (await query({ what: 'offsetForTimestamp', timestamp })).json.answer as number | undefined,
    close: async () => {},
  };
}

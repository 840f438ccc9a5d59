import { checkedCodec } from '@robustmq/broker-common/internal/state';
import type { RowCodec } from '@robustmq/core/internal/meta';

export const WANTED_KEY = 'name-index/wanted';

/** Until this wall time in ms, a session may look up prefixes of this shape in the topic of this name. */
export type Want = readonly [topic: string, shape: number, until: number];

export const wantedCodec: RowCodec<{ readonly wants: readonly Want[] }> = checkedCodec('w', ({ wants }) =>
  Array.isArray(wants),
);

import { filterRecords, type RecordCursor } from '@robustmq/core/internal/batch';
import type { RequestContext } from '../api/api.ts';
import { OffsetsTranslation } from '../offsets-topic/translation.ts';
import { isFiltered } from './filtered-topics.ts';
import type { BatchMapper, TopicView } from './topic-view.ts';

export function batchMapper(view: TopicView, context: RequestContext): BatchMapper {
  if (!isFiltered(view)) return new OffsetsTranslation(context);
  const { filter } = view;
  return {
    async map(batch, cursor, from) {
      const matches = (record: RecordCursor): boolean =>
        record.offset >= from &&
        filter.matches({ key: record.key, headers: filter.readsHeaders ? record.headers() : [] });
      const some = await filterRecords(batch, cursor, matches, context.pace);
      return some === undefined ? [] : [some];
    },
  };
}

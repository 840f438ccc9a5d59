/** Whatever a request says, as the schema tables name it. */
export type Message = Record<string, unknown>;

/** One row of the table: a request that is wrong, or beside the point, in one way. */
export interface WrongRequest {
  readonly api: string;
  readonly version: number;
  /** What is wrong with it. */
  readonly about: string;
  readonly request: Message | ((at: Prepared) => Message);
  /** Why our node answers otherwise than Apache Kafka. Needed when it does, and refused when it does not. */
  readonly differs?: string;
}

/** Makes the rows of one API. */
export function rowsOf(
  api: string,
): (version: number, about: string, request: WrongRequest['request'], differs?: string) => WrongRequest {
  return (version, about, request, differs) => ({
    api,
    version,
    about,
    request,
    ...(differs === undefined ? {} : { differs }),
  });
}

/** What both brokers have before the first row: the same, under ids of their own. */
export interface Prepared {
  /** Of the topic `known`: two partitions, three records in the first. */
  readonly topicId: string;
  /** Where the broker keeps what groups have committed. */
  readonly internalTopic: string;
  /** The one member of the group `stable`; `rebalancing` has one, too, and another that waits for it. */
  readonly stable: Member;
  readonly rebalancing: Member;
  /** That of the instance `one` in the group `static`. */
  readonly fixed: Member;
  /** It has written one record with sequence 0 and epoch 0 to the second partition of `known`. */
  readonly producerId: number;
  /** Of the transactional id `open`, with epoch 0. */
  readonly transactionalProducerId: number;
}

export interface Member {
  readonly memberId: string;
  readonly generationId: number;
}

export const ZERO_ID = '00000000-0000-0000-0000-000000000000';
export const UNKNOWN_ID = '11111111-2222-3333-4444-555555555555';
export const LONG_NAME: string = 'n'.repeat(250);

/** A request's fields, named as in the schema tables. */
export type Message = Record<string, unknown>;

/** One row of the table: a request that is invalid or irrelevant in one way. */
export interface WrongRequest {
  readonly api: string;
  readonly version: number;
  /** What is wrong with it. */
  readonly about: string;
  readonly request: Message | ((at: Prepared) => Message);
  /** Why our node answers differently from Apache Kafka. Required if it does, and forbidden if it does not. */
  readonly differs?: string;
}

/** Returns a row factory for one API. */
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

/** The state of each broker before the first row. Both have the same, with their own ids. */
export interface Prepared {
  /** The id of the topic `known`, which has two partitions and three records in the first. */
  readonly topicId: string;
  /** The topic in which the broker stores committed offsets. */
  readonly internalTopic: string;
  /**
   * The only member of the group `stable`. The group `rebalancing` also has one member, and a second one whose
   * JoinGroup is waiting for the first to rejoin.
   */
  readonly stable: Member;
  readonly rebalancing: Member;
  /** The member with instance id `one` in the group `static`. */
  readonly fixed: Member;
  /** A producer that has written one record with sequence 0 and epoch 0 to the second partition of `known`. */
  readonly producerId: number;
  /** The producer id of the transactional id `open`, with epoch 0. */
  readonly transactionalProducerId: number;
}

export interface Member {
  readonly memberId: string;
  readonly generationId: number;
}

export const ZERO_ID = '00000000-0000-0000-0000-000000000000';
export const UNKNOWN_ID = '11111111-2222-3333-4444-555555555555';
export const LONG_NAME: string = 'n'.repeat(250);

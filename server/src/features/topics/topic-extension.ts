import type { Topic, TopicOverrides, TopicSettings } from '@robustmq/core';
import type { DeletingChange } from '@robustmq/core/internal/settings';
import type { InternalStorage } from '@robustmq/core/internal/storage';
import type { FastifyRequest } from 'fastify';
import type { Load, PolicyForecast } from '../cost/policy.ts';
import type { StoredCost } from '../cost/prices.ts';

/** How a feature that keeps something for a topic takes part in the routes for topics, usage and cost. */
export interface TopicExtension {
  /** Throws to refuse the settings of a topic that is being created or altered. */
  check?(request: FastifyRequest, name: string, settings: TopicOverrides): Promise<void>;
  /** Sentences that say what the new settings would destroy outside the log, where no snapshot has it. */
  losses?(topic: Topic, after: TopicSettings, changes: readonly DeletingChange[]): Promise<string[]>;
  /** What the deletion of the topic would destroy besides its log, for good. @param isKept it can be undone */
  deletionLoss?(topic: Topic, isKept: boolean): Promise<DeletionLoss | undefined>;
  /** The engine instance, or other store, that it writes to under these settings. */
  store?(settings: TopicSettings): string | undefined;
  /** More fields for the topic's description. */
  describe?(topic: Topic): object | undefined;
  /** The switches that `delete` reads from the query, with their descriptions. */
  readonly deleteQuery?: Readonly<Record<string, string>>;
  /** Wraps the deletion, which `next` continues. @returns the fields of the response, if any */
  delete?(
    name: string,
    request: FastifyRequest<{ Querystring: Record<string, string> }>,
    next: DeleteTopic,
  ): Promise<object | undefined>;
  /** What it still keeps of the deleted topics with this name, each with the command that removes it. */
  remains?(name: string): string[];
  /** What it stores for the topic outside the log, by field of the response. */
  stored?(topic: Topic): Readonly<Record<string, readonly StoredCost[]>>;
  /** Adds its own cost to a forecast. */
  forecast?(policy: PolicyForecast, settings: TopicSettings, load: Load): PolicyForecast;
}

export interface DeletionLoss {
  /** Absent if they could not be counted. */
  readonly records?: number;
  readonly lines: readonly string[];
}

export type DeleteTopic = (options?: Parameters<InternalStorage['deleteTopic']>[1]) => Promise<object | undefined>;

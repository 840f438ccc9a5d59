import {
  type Clock,
  isStorageError,
  type Nodes,
  type RegisteredNode,
  type SegmentCensus,
  type SegmentConfigs,
  type SegmentId,
  StorageError,
} from '@robustmq/core';
import { countMachines, hasRole } from '@robustmq/core/internal/broker';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { Pace } from '@robustmq/core/internal/runtime';
import { REQUEST_TIMEOUT_MS } from './limits.ts';
import type { Members } from './members.ts';
import { isAmong } from './placement.ts';
import { minimumReplicas } from './replication.ts';
import { type JournalSettings, wantedReplicas } from './settings.ts';
import type { Placement, SegmentIndex } from './upkeep/segment-index.ts';

/** How long one count answers the brokers that ask for it. */
const SHARED_FOR_MS = 5000;
/** A broker is sent at most this many segments in each list. */
const MAX_SENT_SEGMENTS = 50_000;
/** How many journal nodes a broker tries. */
const MAX_ASKED = 3;

export interface CensusOptions {
  readonly settings: Pick<JournalSettings, 'replicas'>;
  readonly nodes: Nodes | undefined;
  readonly members: Members;
  readonly index: SegmentIndex;
  readonly clock: Clock;
}

/** The nodes with the role `journal`, as the asking node sees them. */
interface CensusRequest {
  /** Nodes on one machine count as one. */
  readonly count: number;
  /** Also includes running nodes that have lost the role, and may still have replicas. */
  readonly up: readonly number[];
}

interface ReplicaCounts {
  readonly holders: number;
  readonly running: number;
  /** The machines of the running holders. */
  readonly machines: number;
}

/** Counts missing replicas from the segment index. A node without an index asks one that has it. */
export class Census {
  readonly #options: CensusOptions;
  readonly #service: Service<CensusRequest, SegmentCensus>;
  #configs: SegmentConfigs | undefined;
  #shared: { readonly key: string; readonly until: number; readonly census: Promise<SegmentCensus> } | undefined;

  constructor(options: CensusOptions) {
    this.#options = options;
    const codecs = { request: JSON_CODEC, response: JSON_CODEC };
    this.#service = new Service(options.nodes, `${options.members.service}/census`, codecs);
  }

  /** @returns a function that stops serving */
  serve(): () => void {
    return this.#service.serve(async (request) => {
      const key = JSON.stringify(request);
      const now = this.#options.clock.monotonic();
      if (this.#shared?.key !== key || now >= this.#shared.until)
        this.#shared = { key, until: now + SHARED_FOR_MS, census: this.#count(request) };
      const { underReplicated, offline, lost, unreplicated = [] } = await this.#shared.census;
      return {
        underReplicated,
        offline: offline.slice(0, MAX_SENT_SEGMENTS),
        lost: lost.slice(0, MAX_SENT_SEGMENTS),
        ...(unreplicated.length <= MAX_SENT_SEGMENTS && { unreplicated }),
      };
    });
  }

  /** See `EngineReplication.census`. */
  async take(configs: SegmentConfigs, nodes: readonly RegisteredNode[]): Promise<SegmentCensus | undefined> {
    const { members } = this.#options;
    this.#configs = configs;
    const disks = await members.refresh();
    const journalNodes = nodes.filter((node) => hasRole(node, 'journal'));
    const up = nodes.flatMap(({ id, isUp }) => (isUp && disks.some(({ node }) => node === id) ? id : []));
    const request = { count: countMachines(journalNodes), up: up.sort((a, b) => a - b) };
    if (members.hasReplicas) return await this.#count(request);
    return await this.#ask(
      journalNodes.flatMap(({ id, isUp }) => (isUp ? id : [])),
      request,
    );
  }

  /** @returns `undefined` if no node is running, or those that were asked have not opened the instance yet */
  async #ask(nodes: readonly number[], request: CensusRequest): Promise<SegmentCensus | undefined> {
    // brokers start at different nodes
    const first = this.#options.members.self.node % Math.max(1, nodes.length);
    let failure: unknown;
    for (const node of [...nodes.slice(first), ...nodes.slice(0, first)].slice(0, MAX_ASKED))
      try {
        return await this.#service.call(node, request, { timeoutMs: REQUEST_TIMEOUT_MS });
      } catch (error) {
        if (!isStorageError(error, 'NOT_SUPPORTED')) failure = error;
      }
    if (failure !== undefined) throw failure;
    return undefined;
  }

  async #count({ count, up }: CensusRequest): Promise<SegmentCensus> {
    const { members, index, settings, clock } = this.#options;
    await index.start();
    if (!index.isLoaded) throw new StorageError('META_UNAVAILABLE', 'The segment rows have not been read yet');
    const disks = await members.all();
    const counts = new Map<Placement, ReplicaCounts>();
    const census = { underReplicated: 0, offline: [] as SegmentId[], lost: [] as SegmentId[] };
    const unreplicated: SegmentId[] = [];
    const pace = new Pace(clock);
    for (const [id, placement] of index.entries()) {
      let found = counts.get(placement);
      if (found === undefined) {
        const holders = disks.filter((disk) => isAmong(disk, placement.replicas));
        const running = holders.filter(({ node }) => up.includes(node));
        found = { holders: holders.length, running: running.length, machines: countMachines(running) };
        counts.set(placement, found);
      }
      const minimum = minimumReplicas(placement);
      const wanted = wantedReplicas(settings, this.#configs?.of(id), placement);
      if (found.machines < Math.min(wanted, count)) census.underReplicated++;
      if (wanted === 1 && found.running === 1) unreplicated.push(id);
      if (found.running < minimum) (found.holders < minimum ? census.lost : census.offline).push(id);
      const turn = pace.step();
      if (turn !== undefined) await turn;
    }
    return { ...census, unreplicated };
  }
}

import {
  type Broker,
  type Clock,
  type Listener,
  type Logger,
  type Meta,
  type Random,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { NODE_ROLES, traitsOf } from '@robustmq/core/internal/broker';
import type { Config } from '@robustmq/core/internal/config';
import { fitThreadsTo, type Problem } from '@robustmq/core/internal/runtime';
import type { ClientPort } from '@robustmq/core/internal/settings';
import type { Bootstrap, MetaMember } from '@robustmq/meta';
import type { FastifyInstance } from 'fastify';
import type { AdminContext } from '../admin/context.ts';
import type { AdminServer } from '../admin/server.ts';
import { Services } from '../admin/services.ts';
import { COMMIT } from '../commit.ts';
import { addMemoryMetrics } from '../memory/memory-account.ts';
import { MemoryPlan } from '../memory/memory-plan.ts';
import { PrometheusMetrics } from '../metrics/prometheus.ts';
import { RouteTable } from '../plugins/route-table.ts';
import { VERSION } from '../version.ts';
import type { NodeEngine } from './engine-facts.ts';
import type { FeatureSteps } from './feature-steps.ts';
import { HiddenSecrets } from './hidden-secrets.ts';
import { isNodeLogger } from './logger.ts';
import type { NodeEngines } from './node-engines.ts';
import { NodeFormat } from './node-format.ts';
import type { ClusterLinks } from './node-links.ts';
import { withSummaries } from './program-logger.ts';
import { type NodeStatus, Readiness } from './readiness.ts';
import { Shutdown } from './shutdown.ts';
import { StartSteps } from './start-steps.ts';
import { firstPasswordText } from './start-up-message.ts';

/** A node's external dependencies, which tests and embedding programs can replace. */
export interface NodeWorld {
  /** Gets a warning or error once, and its repeats as summaries with the field `repeated`. */
  readonly logger: Logger;
  readonly clock?: Clock;
  readonly random?: Random;
  /** Wraps the node's Meta, so that tests can inject delays and faults. */
  readonly wrapMeta?: (meta: Meta) => Meta;
  /** Creates or joins a cluster, if the node is not a member yet. */
  readonly begin?: Bootstrap | undefined;
  /** Starts even if the topic rules put records at risk, compared with those of the previous run. */
  readonly acceptDataLoss?: boolean;
  /** Receives the generated password of the user `admin`. By default it is printed on standard output. */
  readonly showPassword?: (password: string) => void;
  /** Abort it to stop the node during startup. */
  readonly signal?: AbortSignal;
}

/** The state shared by the steps of a node's startup, including the components that they have opened so far. */
export class NodeParts {
  readonly config: Config;
  readonly world: NodeWorld;
  readonly machineClock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly secrets: HiddenSecrets;
  readonly traits: ReturnType<typeof traitsOf>;
  /** Aborted to end the waits of Meta, engines and brokers early. */
  readonly expedite: AbortController = new AbortController();
  /** Aborted to stop the startup. */
  readonly signal: AbortSignal;
  readonly metrics: PrometheusMetrics;
  readonly memoryPlan: MemoryPlan;
  readonly readiness: Readiness = new Readiness();
  readonly steps: StartSteps;
  readonly shutdown: Shutdown;
  readonly brokers: Broker[] = [];
  /** The ports that plug-in brokers have opened. */
  readonly plugInPorts: ClientPort[] = [];
  readonly routes: RouteTable = new RouteTable();
  readonly nodeEngines: NodeEngine[] = [];
  readonly services: Services = new Services();
  readonly featureSteps: FeatureSteps[] = [];
  nodeId: number;
  clusterId: string | undefined;
  /** The password of the user `admin`, if this node generated it. */
  firstPassword: string | undefined;
  admin: AdminServer | undefined;
  links: ClusterLinks | undefined;
  member: MetaMember | undefined;
  engines: NodeEngines | undefined;
  readonly #startedAt: number;

  constructor(config: Config, world: NodeWorld, memoryPlan: MemoryPlan = new MemoryPlan(config)) {
    const clock = world.clock ?? systemClock;
    const logger = isNodeLogger(world.logger) ? world.logger : withSummaries(world.logger, clock);
    this.config = config;
    this.world = world;
    this.machineClock = clock;
    this.random = world.random ?? systemRandom;
    this.logger = logger;
    this.secrets = new HiddenSecrets(config, logger);
    this.traits = traitsOf({
      roles: config.roles ?? NODE_ROLES,
      ...config.node,
      isDisposable: config.node.disposable === true,
    });
    this.#startedAt = clock.monotonic();
    this.metrics = new PrometheusMetrics(clock, logger);
    this.metrics.addProcessMetrics();
    this.memoryPlan = memoryPlan;
    fitThreadsTo(this.memoryPlan.totalBytes);
    addMemoryMetrics(this.metrics, this.memoryPlan.totalBytes);
    this.signal = world.signal ?? this.expedite.signal;
    this.steps = new StartSteps({ clock, logger, signal: this.signal, onStep: (what) => (this.readiness.step = what) });
    this.shutdown = new Shutdown({ clock, logger, drainTimeoutMs: config.node.drainTimeoutMs });
    this.shutdown.add('log', async () => logger.flush());
    this.nodeId = config.node.id;
  }

  /** Nobody else learns a generated password, so it is shown at once. */
  generatedPassword(password: string | undefined): void {
    if (password === undefined) return;
    this.firstPassword = password;
    if (this.world.showPassword === undefined) process.stdout.write(firstPasswordText(password, false));
    else this.world.showPassword(password);
  }

  status(): NodeStatus {
    const state = this.readiness.get();
    const format = this.services.find(NodeFormat)?.status();
    const redacted = (problem: Problem): Problem => ({ ...problem, detail: this.secrets.redact(problem.detail) });
    return {
      ...state,
      problems: state.problems.map(redacted),
      warnings: state.warnings.map(redacted),
      phase: this.readiness.phase,
      version: VERSION,
      ...(COMMIT !== undefined && { commit: COMMIT }),
      ...(format && { format }),
      pid: process.pid,
      nodeId: this.nodeId,
      clusterId: this.clusterId,
      data: this.config.data,
      uptimeMs: Math.round(this.machineClock.monotonic() - this.#startedAt),
      listeners: this.listeners(),
    };
  }

  listeners(): Listener[] {
    const { config, brokers, links, member, admin } = this;
    return [
      ...brokers.flatMap((broker) => broker.listeners()),
      ...(links === undefined ? [] : [links.listener]),
      ...(member === undefined
        ? []
        : [{ protocol: 'meta', host: config.meta.host, port: config.meta.port, setting: 'meta.port' }]),
      ...(admin === undefined ? [] : [admin.listener]),
    ];
  }
}

/**
 * The part of a feature that runs in a node. It is called once, before the Admin API listens, and adds its routes,
 * reports, metrics, warnings and startup steps. Whatever it opens, it registers with `parts.shutdown`.
 */
export type NodeFeature = (app: FastifyInstance, context: AdminContext, parts: NodeParts) => void;

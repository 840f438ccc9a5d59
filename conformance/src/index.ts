/** The conformance suite for RobustMQ storage engines. See README.md for how to run it. */

export type { EngineFactory, EngineHarness, Facts, ServiceControl, ShardHarness } from './check.ts';
export { type Proof, type ProveOptions, prove, type Step } from './cli/prove.ts';
export { loadSubject, type Subject } from './cli/subject.ts';
export type { Tested } from './cli/tested.ts';
export { type Failure, judge, type Verdict } from './cli/verdict.ts';
export type { FlakyLink, LinkFault } from './faults-net/flaky-link.ts';
export type { RunOptions, Stage } from './run-check.ts';
export type { Scorecard } from './scorecard.ts';
export { type ServiceConformanceOptions, serviceConformance } from './service-suite.ts';
export {
  openServiceShardWorld,
  openServiceWorld,
  type ServiceAddress,
  type ServiceNamespace,
  type ServiceWorldOptions,
} from './service-world.ts';
export { type Settings, settingsOf } from './settings.ts';
export { openShardWorld, type ShardWorldOptions } from './shard-world.ts';
export {
  type ConformanceOptions,
  conformance,
  type EngineConformanceOptions,
  engineConformance,
  type Runner,
  type ShardConformanceOptions,
  type SuiteOptions,
  shardConformance,
} from './suite.ts';
export { type EngineWorld, openWorld, type WorldOptions } from './world.ts';

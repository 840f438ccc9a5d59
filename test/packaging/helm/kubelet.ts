import { once } from 'node:events';
import { chmodSync, mkdirSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Container, type ContainerOptions } from './container.ts';
import type { ControlPlane } from './control-plane.ts';
import { Network, type PodAddresses } from './network.ts';
import { environmentOf, mountsOf } from './pod-spec.ts';

const SYNC_INTERVAL_MS = 500;

export interface RunningPod extends PodAddresses {
  /** The Pod object when it was started. */
  readonly pod;
  container: Container;
  readonly options: ContainerOptions;
  isReady: boolean;
  isStopping: boolean;
}

/**
 * Stands in for the scheduler, the kubelets and DNS: runs each pod on a machine of its own, and reports the results of
 * its readiness probe, so that the real controllers decide when to replace pods. Any error ends the test.
 */
export class Kubelet {
  /** By the pod's uid. */
  readonly pods = new Map<string, RunningPod>();
  /** Called after a pod was told to stop. */
  onStop: (running: RunningPod) => void = () => {};
  /** If set, new pods are bound to this machine. */
  onlyMachine: string | undefined;
  readonly #plane: ControlPlane;
  readonly #folder: string;
  readonly #network: Network;
  readonly #seen = new Set<string>();
  readonly #crashed = new Set<Container>();

  constructor(plane: ControlPlane, folder: string) {
    this.#plane = plane;
    this.#folder = folder;
    this.#network = new Network(folder);
    // shared by all pods, since compiling the sources would otherwise take most of each start
    mkdirSync(this.#compileCache);
    chmodSync(this.#compileCache, 0o777);
  }

  async run(signal: AbortSignal): Promise<void> {
    const list = async (path: string) => (await this.#plane.api('GET', path)).items;
    while (!signal.aborted) {
      for (const pod of await list('/api/v1/pods')) {
        const running = this.pods.get(pod.metadata.uid);
        if (pod.metadata.deletionTimestamp !== undefined) this.#stop(running, 'SIGTERM');
        else if (!this.#seen.has(pod.metadata.uid)) await this.#start(pod);
      }
      this.#network.publish(await list('/api/v1/services'), await list('/apis/discovery.k8s.io/v1/endpointslices'));
      await sleep(SYNC_INTERVAL_MS);
    }
  }

  /** Kills all pods at once. The controllers replace them. */
  async powerOff(): Promise<void> {
    const pods = [...this.pods.values()];
    for (const running of pods) this.#stop(running, 'SIGKILL');
    await Promise.all(pods.map(({ container }) => container.exited));
  }

  /** Kills a pod's container, which then restarts with the same addresses and volumes. */
  async crash({ container }: RunningPod): Promise<void> {
    this.#crashed.add(container);
    container.signal('SIGKILL');
    await container.exited;
  }

  async #start(unbound): Promise<void> {
    const { name, namespace, uid } = unbound.metadata;
    this.#seen.add(uid);
    const addresses = this.#network.addPod(unbound.spec.containers[0].ports.some(({ hostPort }) => hostPort));
    const { name: machine, podIP, hostIP } = addresses;
    await this.#plane.api('POST', '/api/v1/nodes', { metadata: { name: machine } });
    const target = { name: this.onlyMachine ?? machine };
    await this.#plane.api('POST', `${pathOf(unbound)}/binding`, { metadata: { name }, target });
    const status = { phase: 'Running', podIP, podIPs: [{ ip: podIP }], hostIP };
    const pod = await this.#plane.api('PATCH', `${pathOf(unbound)}/status`, { status });
    const options = {
      spec: pod.spec,
      env: { NODE_COMPILE_CACHE: '/cache', ...(await environmentOf(this.#plane, pod)) },
      mounts: [
        ...(await mountsOf(this.#plane, pod, join(this.#folder, 'volumes'))),
        { source: this.#compileCache, target: '/cache', readOnly: false },
      ],
      networkNamespace: machine,
      logFile: join(this.#folder, `${namespace}-${name}.log`),
    };
    const container = new Container(options);
    const running = { ...addresses, pod, container, options, isReady: false, isStopping: false };
    this.pods.set(uid, running);
    void this.#supervise(running);
  }

  #stop(running: RunningPod | undefined, signal: NodeJS.Signals): void {
    if (running === undefined || running.isStopping) return;
    running.isStopping = true;
    running.isReady = false;
    running.container.signal(signal);
    this.onStop(running);
  }

  async #supervise(running: RunningPod): Promise<void> {
    const { pod } = running;
    const probing = this.#probeUntilStopped(running);
    let code = await running.container.exited;
    while (this.#crashed.delete(running.container)) {
      running.container = new Container(running.options);
      code = await running.container.exited;
    }
    if (!running.isStopping || (code ?? 0) !== 0) throw new Error(`${pod.metadata.name} exited with code ${code}`);
    await probing;
    this.#network.removePod(running);
    await this.#plane.api('DELETE', `${pathOf(pod)}?gracePeriodSeconds=0`);
    this.pods.delete(pod.metadata.uid);
  }

  async #probeUntilStopped(running: RunningPod): Promise<void> {
    const [{ readinessProbe }] = running.pod.spec.containers;
    const firstAt = performance.now() + (readinessProbe.initialDelaySeconds ?? 0) * 1000;
    for (let failures = 0, successes = 0; !running.isStopping; await sleep(readinessProbe.periodSeconds * 1000)) {
      if (performance.now() < firstAt) continue;
      failures = (await passes(running, readinessProbe)) ? 0 : failures + 1;
      successes = failures === 0 ? successes + 1 : 0;
      const isReady = running.isReady
        ? failures < readinessProbe.failureThreshold
        : successes >= readinessProbe.successThreshold;
      if (isReady === running.isReady || running.isStopping) continue;
      running.isReady = isReady;
      const lastTransitionTime = new Date().toISOString();
      const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime }];
      await this.#plane.api('PATCH', `${pathOf(running.pod)}/status`, { status: { conditions } });
    }
  }

  get #compileCache(): string {
    return join(this.#folder, 'compile-cache');
  }
}

/** Runs an HTTP probe. Like a kubelet, it does not check the certificate. */
export async function passes({ pod, podIP }: RunningPod, { httpGet, timeoutSeconds }): Promise<boolean> {
  const { containerPort: port } = pod.spec.containers[0].ports.find(({ name }) => name === httpGet.port);
  const signal = AbortSignal.timeout(timeoutSeconds * 1000);
  const options = { host: podIP, port, path: httpGet.path, agent: false, rejectUnauthorized: false, signal };
  const request = (httpGet.scheme === 'HTTPS' ? https : http).get(options).on('error', () => {});
  return await once(request, 'response').then(
    ([response]) => response.resume().statusCode === 200,
    () => false,
  );
}

export function pathOf({ metadata }): string {
  return `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}`;
}

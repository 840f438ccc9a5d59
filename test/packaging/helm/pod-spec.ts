/** Resolves a pod's environment and volumes, as a kubelet does. */
import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ControlPlane } from './control-plane.ts';

export interface Mount {
  readonly source: string;
  readonly target: string;
  readonly readOnly: boolean;
}

export async function environmentOf(plane: ControlPlane, pod): Promise<Record<string, string>> {
  const { namespace } = pod.metadata;
  const [{ env, envFrom = [] }] = pod.spec.containers;
  const variables: Record<string, string> = {};
  for (const { secretRef } of envFrom) Object.assign(variables, await plane.secret(namespace, secretRef.name));
  for (const { name, value = '', valueFrom: { fieldRef, secretKeyRef } = {} } of env) {
    if (fieldRef) variables[name] = fieldRef.fieldPath.split('.').reduce((object, key) => object[key], pod);
    else if (secretKeyRef) variables[name] = (await plane.secret(namespace, secretKeyRef.name))[secretKeyRef.key];
    else variables[name] = expand(value, variables);
  }
  return variables;
}

/** Replaces `$(NAME)` if the variable is defined, and `$$` with `$`. */
export function expand(text: string, variables: Readonly<Record<string, string>>): string {
  return text.replaceAll(/\$\$|\$\(([^)]*)\)/g, (all, name) => (all === '$$' ? '$' : (variables[name] ?? all)));
}

/** Creates the volumes under `folder`. They belong to root and the pod's `fsGroup`. Claims outlive the pod. */
export async function mountsOf(plane: ControlPlane, pod, folder: string): Promise<Mount[]> {
  const { namespace, uid } = pod.metadata;
  const { volumes, containers, securityContext } = pod.spec;
  const own = (path: string, mode: number): void => {
    chownSync(path, 0, securityContext.fsGroup ?? 0);
    chmodSync(path, mode);
  };
  const mounts: Mount[] = [];
  for (const { name, mountPath, readOnly = false } of containers[0].volumeMounts) {
    const { persistentVolumeClaim, secret, configMap } = volumes.find((volume) => volume.name === name);
    const source = join(folder, namespace, persistentVolumeClaim?.claimName ?? `${uid}-${name}`);
    mkdirSync(source, { recursive: true });
    own(source, 0o2775);
    let entries: Record<string, string> = {};
    if (secret) entries = await plane.secret(namespace, secret.secretName);
    if (configMap)
      entries = (await plane.api('GET', `/api/v1/namespaces/${namespace}/configmaps/${configMap.name}`)).data;
    const { items, defaultMode } = secret ?? configMap ?? {};
    for (const { key, path } of items ?? Object.keys(entries).map((key) => ({ key, path: key }))) {
      writeFileSync(join(source, path), entries[key]);
      own(join(source, path), defaultMode);
    }
    mounts.push({ source, target: mountPath, readOnly });
  }
  return mounts;
}

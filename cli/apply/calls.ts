// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The only calls that a run can make. Nothing here installs, wipes or removes a machine, and each
 * configuration, upgrade and reboot first tries to renew the Lease, and marks the Node.
 *
 * @module
 */

import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { Marker } from "./marker.ts";
import type { ConnectionAdapters } from "./ports.ts";

const TALOS_CALLS = [
  "readConfiguration",
  "tryConfiguration",
  "readComponents",
  "readServiceExits",
  "readLog",
  "readVolumes",
  "probeDns",
  "probeTime",
  "probeRegistry",
  "listPodImages",
  "etcdMembers",
  "etcdStatus",
  "etcdStorageVersion",
  "dropFallback",
  "cancelEtcdDowngrade",
] as const;

const KUBERNETES_CALLS = [
  "health",
  "readNodeEvidence",
  "listNodes",
  "find",
  "list",
  "listReduced",
  "listPods",
  "listLeavingPods",
  "getFromService",
  "readNodeMetadata",
  "patchNodeMetadata",
  "evict",
  "runProbePod",
  "deleteProbePod",
  "readNodeAddress",
  "syncProbeObjects",
  "runInProbePod",
  "deleteProbeObjects",
  "findProbeRefusal",
  "listWorkloadPorts",
  "usesNodePorts",
] as const;

/** What must precede the calls. */
export interface CallGuards {
  readonly marker: Marker;
  /** Throws if another run has taken over. */
  checkLease(): Promise<void>;
  /** Stores the hooks that have begun. */
  storeHooks(): Promise<void>;
  /** The installer in a machine's file. */
  installerOf(machine: string): string;
}

function pick<T, K extends keyof T>(api: T, names: readonly K[]): Pick<T, K> {
  return Object.fromEntries(names.map((name) => [name, api[name]])) as Pick<T, K>;
}

/** The controller that applies configurations also has the code to remove a machine. */
function never(): Promise<never> {
  return Promise.reject(
    new CodedError("permissionDenied", '"batuta apply" installs, wipes and removes no machine'),
  );
}

function guardTalos(talos: TalosApi, { marker, checkLease, installerOf }: CallGuards) {
  const announce = async (target: TalosTarget, installer?: string): Promise<void> => {
    await checkLease();
    await marker.beforeChange(target, installer);
  };
  return {
    ...pick(talos, TALOS_CALLS),
    async applyConfiguration(target, config, options) {
      await announce(target);
      return await talos.applyConfiguration(target, config, options);
    },
    async reboot(target, options) {
      await announce(target);
      await talos.reboot(target, options);
    },
    pullInstaller: (target, what, options) =>
      talos.pullInstaller(target, { ...what, image: installerOf(target.machineId) }, options),
    async replaceSystem(target, what, options) {
      const image = installerOf(target.machineId);
      await announce(target, image);
      return await talos.replaceSystem(target, { ...what, image }, options);
    },
    async bootNewSystem(target, options) {
      await announce(target, installerOf(target.machineId));
      await talos.bootNewSystem(target, options);
    },
    async enableEtcdDowngrade(...call) {
      await checkLease();
      await talos.enableEtcdDowngrade(...call);
    },
    reset: never,
    readDisks: never,
    etcdLeave: never,
    etcdRemoveMember: never,
  } satisfies Partial<TalosApi>;
}

function guardKubernetes(kubernetes: KubernetesApi, guards: CallGuards) {
  return {
    ...pick(kubernetes, KUBERNETES_CALLS),
    async setUnschedulable(_target, node, isCordoned) {
      await guards.checkLease();
      await guards.marker.setCordoned(node, isCordoned);
    },
    async runJob(...call) {
      await guards.storeHooks();
      return await kubernetes.runJob(...call);
    },
    deleteNode: never,
  } satisfies Partial<KubernetesApi>;
}

/** The adapters of the controllers. */
export interface Calls extends Omit<ConnectionAdapters, "talos" | "kubernetes"> {
  readonly talos: ReturnType<typeof guardTalos>;
  readonly kubernetes: ReturnType<typeof guardKubernetes>;
}

export function guardCalls(adapters: ConnectionAdapters, guards: CallGuards): Calls {
  const { talos, kubernetes, watches, manifests, kubernetesCalls } = adapters;
  return {
    talos: guardTalos(talos, guards),
    kubernetes: guardKubernetes(kubernetes, guards),
    watches,
    manifests,
    kubernetesCalls,
  };
}

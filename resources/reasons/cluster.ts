// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a cluster or a machine set is not ready, or is not deleted yet. @module */

import { about, defineReasons } from "../../lib/base/reason.ts";
import { Fitted } from "./fitted_remedies.ts";
import { otherwise, standalone, step } from "./advice.ts";
import { INSTALL_DISK } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

const READ_API_SERVER_LOG = standalone(
  'Find its container with "talosctl containers -k", and read its log. If it runs, pass a --kubeconfig with an address that this host can reach.',
  NO_LOSS,
);

/** Reasons about the life cycle of clusters and machine sets. */
export const ClusterReason = defineReasons({
  WaitingForDependency: {
    severity: "progress",
    isSummary: true,
    message: (dependency: string) => `waiting for ${dependency}`,
    description: "The server has not yet generated something that this step needs.",
  },
  ParentNotFound: {
    severity: "actionRequired",
    message: (kind: "cluster" | "machine set", id: string) => `${kind} "${id}" does not exist`,
    description: "A label of the resource names a cluster or a machine set that does not exist.",
    remedies: [
      step("Create the cluster or machine set, or correct the label that refers to it.", NO_LOSS),
    ],
  },
  ParentBeingDeleted: {
    severity: "progress",
    message: (kind: "cluster" | "machine set") => `the ${kind} is being deleted`,
    description: "No machine joins a cluster or a machine set that is being deleted.",
    outlook: "No action is needed.",
  },
  SyncWaitsForDeletion: {
    severity: "progress",
    message: (next: string, blocker: string) =>
      `the template's sync ${next} after the deletion of ${blocker}`,
    description: "A machine that changes its role must leave its old set first, and a machine " +
      "keeps its patches until it has left.",
    outlook: "Batuta applies the remaining changes by itself.",
  },
  SyncRefused: {
    severity: "actionRequired",
    message: (cause: string) => `the rest of the template's sync is refused: ${cause}`,
    description: "The changes that waited for a deletion are no longer valid or permitted.",
    remedies: [
      step(
        "Fix the cause, or sync the template again, which replaces these changes.",
        INSTALL_DISK,
      ),
    ],
  },
  TalosVersionNotOffered: {
    severity: "actionRequired",
    message: (version: string) => `Talos version "${version}" is not offered by this server`,
    description: "The cluster asks for a Talos version that is not in the server's configuration.",
    remedies: [{
      description:
        "Add the version to `talosVersions` in the server's configuration, or choose another.",
      command: "batuta ctl get talosversions",
      loss: NO_LOSS,
    }],
  },
  ImportInProgress: {
    severity: "progress",
    message: (blockers: string) => `the import has not finished: ${blockers}`,
    description: "The server has not yet compared every machine of an imported cluster.",
    outlook: "Batuta continues when every machine is connected and has been checked.",
  },
  ImportChangesMachines: {
    severity: "actionRequired",
    message: (changes: string) => `the import would change running machines: ${changes}`,
    description: "The generated configuration or image differs from the one that a machine runs.",
    remedies: [{
      description: "Correct the config patches.",
      command: "batuta ctl get machinependingupdates -o yaml",
      loss: NO_LOSS,
    }, {
      description: "Unlock the cluster with `--accept-changes`.",
      loss: { loss: "availability", loses: "the running configuration; machines may reboot" },
    }],
  },
  NoControlPlane: {
    severity: "actionRequired",
    message: "the cluster has no control plane",
    description: "etcd cannot be bootstrapped, because the control plane has no machines.",
    remedies: [step("Add a machine to the control plane machine set.", INSTALL_DISK)],
  },
  ControlPlaneDisconnected: {
    severity: "progress",
    isSummary: true,
    message: "no control plane is connected to the Batuta server",
    description: "The load balancer of the Kubernetes API has no control plane machine to use.",
    outlook: "Batuta continues when a control plane machine connects.",
  },
  WaitingForBootstrap: {
    severity: "progress",
    isSummary: true,
    message: "waiting for a control plane to be ready to bootstrap etcd",
    description: "etcd is bootstrapped when the first control plane machine has booted.",
  },
  BootstrapMachineNotReady: {
    severity: "blocked",
    message: (machine: string) =>
      about({
        message: `etcd may have been bootstrapped on machine ${machine}, which is not ready`,
      }, [machine]),
    description: "Bootstrapping a second machine could create two separate etcd clusters.",
    remedies: [Fitted.powerOn, otherwise("Repair the machine that may hold etcd.", NO_LOSS), {
      description:
        "If it is lost for good, remove it from the cluster, and force that with `ctl machine release`.",
      loss: { loss: "data", loses: "any etcd data on it; its disk keeps the cluster's keys" },
    }],
  },
  LoadBalancerPortsExhausted: {
    severity: "actionRequired",
    message: (first: number, last: number) =>
      `all load balancer ports from ${first} to ${last} are in use`,
    description: "Each cluster needs one port for the load balancer of its Kubernetes API.",
    remedies: [step("Widen `loadBalancer.portRange` in the server's configuration.", NO_LOSS)],
  },
  WorkerPortUnavailable: {
    severity: "actionRequired",
    message: (detail: string) =>
      `the server cannot listen on port 6443 of its tunnel address: ${detail}`,
    description: "Workers use this port when they cannot reach a control plane directly.",
    remedies: [
      step(
        "Bind the other listener on port 6443 to `0.0.0.0` or to one address instead of `[::]`, " +
          "or set `wireguard.mode: user`.",
        NO_LOSS,
      ),
    ],
  },
  KubernetesAPINotReady: {
    severity: "progress",
    isSummary: true,
    message: (detail = "") => `the Kubernetes API is not ready${detail && `: ${detail}`}`,
    description: "The Kubernetes API server does not answer on one or more control plane machines.",
    outlook: "Batuta continues when the Kubernetes API is ready.",
    remedies: [READ_API_SERVER_LOG],
  },
  CoreDNSNotReady: {
    severity: "progress",
    message: (state: string) => `no CoreDNS pod is ready: ${state}`,
    description: "The machines of a new cluster are ready, but its pods have no DNS yet. If that " +
      "lasts, the pod network (CNI) or the registry may be failing: see " +
      "`kubectl get pods --all-namespaces`.",
  },
  KubernetesAPIDown: {
    severity: "blocked",
    message: "the Kubernetes API is unreachable",
    description: "No API server of a cluster that has been ready answers, and no planned change " +
      "explains that. `ctl explain` and the web interface report this code.",
    remedies: [
      Fitted.repairControlPlanes,
      otherwise(
        "Check the control plane machines, their etcd members and their API servers.",
        NO_LOSS,
        "batuta ctl cluster status <cluster>",
      ),
      READ_API_SERVER_LOG,
    ],
  },
  DuplicateHostname: {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description:
      "Kubernetes identifies a node by its name, so host names must be unique in a cluster.",
    remedies: [
      step("Give each machine its own host name with a config patch for that machine.", {
        loss: "availability",
        loses: "the Node of a renamed machine, to which its local volumes stay bound",
      }),
    ],
  },
  MachineSetConfigErrors: {
    severity: "actionRequired",
    isSummary: true,
    message: (detail: string) => detail,
    description: "One or more machines of the machine set have a configuration error.",
    remedies: [{
      description: "Fix the configuration error of each machine.",
      command: "batuta ctl cluster status <cluster>",
      loss: NO_LOSS,
    }],
  },
  DeletingDependents: {
    severity: "progress",
    isSummary: true,
    message: (dependents: string) => `waiting for the removal of ${dependents}`,
    description: "A cluster or a machine set is deleted after its machines and other resources.",
  },
});

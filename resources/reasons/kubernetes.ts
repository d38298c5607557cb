// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why objects in a Kubernetes cluster differ from their desired state. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { step } from "./advice.ts";
import { IF_UNDONE, MANIFEST_EDITS } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about manifests, nodes and exposed services. */
export const KubernetesReason = defineReasons({
  ManifestsFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "A manifest group is invalid, or Kubernetes rejected some of its objects.",
    remedies: [step("Fix the manifests. Batuta retries automatically.", NO_LOSS)],
  },
  CniChangeInTest: {
    severity: "progress",
    message: (finding: string) => `testing the change of the CNI: ${finding}`,
    description:
      "After a change of the CNI's manifests, its DaemonSets must roll out and the probes pass.",
    outlook: "Batuta reports a failure if a probe fails or a DaemonSet makes no progress.",
  },
  CniChangeFailed: {
    severity: "actionRequired",
    message: (failure: string) =>
      `the change of the CNI has failed, and is not rolled back: ${failure}`,
    description: "The pod network worked before a change of the CNI's manifests, and does not now.",
    remedies: [
      step(
        "Correct the manifest group, or undo its change. If you meant a probe to fail, skip the probe.",
        IF_UNDONE,
      ),
    ],
  },
  HelmHookRunning: {
    severity: "progress",
    message: (hook: string) => `the Helm hook ${hook} is running`,
    description: "A manifest group waits for the Job or Pod of a Helm hook to complete.",
    outlook: "Batuta continues when the hook completes. If this lasts, check its pod.",
  },
  HelmHookFailed: {
    severity: "actionRequired",
    message: (error: string) => error,
    description: "The Job or Pod of a Helm hook has failed, and its manifest group has stopped.",
    remedies: [
      step(
        "Read the hook's log. Then change the manifests, or set the group's annotation " +
          "batuta.altlinux.org/retry-hooks to a new value.",
        NO_LOSS,
      ),
    ],
  },
  ManifestsDryRun: {
    severity: "blocked",
    message: (objects: string, details: string) => `dry run, ${objects} would change: ${details}`,
    description: "The manifest group is in dry-run mode, so its changes are not applied.",
    remedies: [
      step("Review the manifest changes, then turn off the dry run.", {
        loss: "change",
        loses: "the objects that the dry run lists as changed or deleted",
      }),
    ],
  },
  ManifestsReleased: {
    severity: "blocked",
    message: (objects: string) => `not applied, because other tools manage them: ${objects}`,
    description:
      "Another tool, such as Flux, Argo CD or Helm, has taken over objects of a manifest group.",
    remedies: [
      step(
        'Remove the objects from the group; they stay in the cluster. To take them back, annotate the group with batuta.altlinux.org/overwrite: "true".',
        { loss: "change", loses: "the other tool's changes to the objects, if you take them back" },
      ),
    ],
  },
  ManifestsBeingDeleted: {
    severity: "progress",
    message: (objects: string) => `the cluster is still deleting ${objects}`,
    description: "Kubernetes has not finished deleting objects of a manifest group.",
    outlook: "Batuta continues when the objects are gone. If this lasts, check their finalizers.",
  },
  NodeMetadataConflict: {
    severity: "actionRequired",
    message: (node: string, keys: string) =>
      `node "${node}" already has another value for these labels or taints: ${keys}`,
    description: "The server does not overwrite a label or taint that somebody else has set.",
    remedies: [step("Remove it from the Node with kubectl, or from the config patch.", NO_LOSS)],
  },
  BootstrapManifestsOutOfSync: {
    severity: "blocked",
    message: (count: number, objects: string) =>
      `bootstrap manifests differ since the Kubernetes upgrade (${count} out of sync) from the objects in the cluster: ${objects}`,
    description: "Objects such as kube-proxy and CoreDNS are not updated without your approval.",
    remedies: [{
      description: "Review the differences in the bootstrap manifests and apply them.",
      command: "batuta ctl cluster manifests <cluster>",
      loss: MANIFEST_EDITS,
    }],
  },
  DisabledAddonsRunning: {
    severity: "blocked",
    message: (names: string) =>
      `these DaemonSets are disabled in the configuration, but still run in kube-system: ${names}`,
    description:
      "Talos deletes no manifests, and the server does not delete them without your approval.",
    remedies: [{
      description:
        "When their replacement is ready, apply the bootstrap manifests or delete the DaemonSets.",
      command: "batuta ctl cluster manifests <cluster>",
      loss: {
        loss: "availability",
        loses: "the pods of those add-ons, and their traffic if the replacement does not work",
      },
    }],
  },
  BootstrapManifestsUnknown: {
    severity: "progress",
    message: (error: string) => error,
    description: "The server could not compare the bootstrap manifests with the cluster.",
    outlook: "Batuta retries automatically.",
  },
  OrphanedNodes: {
    severity: "progress",
    message: (nodes: string) =>
      `nodes ${nodes} belong to no machine: each is deleted after 10 minutes without a heartbeat`,
    description: "Kubernetes has Node objects that match no machine of the cluster.",
    outlook: "Batuta deletes each orphaned Kubernetes node when its heartbeats stop.",
  },
  TooManyExposedServices: {
    severity: "actionRequired",
    message: (exposed: number, all: number, limit: number) =>
      `only ${exposed} of ${all} Services are exposed through Batuta's proxy: a cluster may have ${limit}, ` +
      "with 512 KiB of annotations",
    description: "The cluster exceeds the limit on exposed services.",
    remedies: [
      step(
        "Expose fewer Services through Batuta's proxy, or make their icon annotations smaller.",
        NO_LOSS,
      ),
    ],
  },
  DiscoveryCleanupPending: {
    severity: "progress",
    message: (machine: string, error: string) =>
      `the discovery service still lists the machine ${machine}${error && `: ${error}`}`,
    description: "A removed machine has not been deleted from the discovery service yet.",
    outlook: "Batuta retries automatically.",
  },
});

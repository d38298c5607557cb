// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state of Kubernetes on one machine during one boot. A configuration passes through the fields
 * in their order, with a delay at each step. Values are replaced and never modified, so `!==` detects
 * a change.
 *
 * @module
 */

import type { StaticPod } from "./node_table.ts";

/** The static pods of a control plane. */
export const CONTROL_PLANE_PODS = [
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
] as const;

/** The name of one of these pods. */
export type PodName = typeof CONTROL_PLANE_PODS[number];

/** The settings of the kubelet. Talos restarts the kubelet when any of them changes. */
export interface KubeletSpec {
  readonly image: string;
  readonly flags: readonly string[];
  readonly nodeName: string;
  /** The Kubernetes CAs that the kubelet trusts, PEM. */
  readonly acceptedCas: string;
  /** The remaining settings, serialized for change detection. */
  readonly rest: string;
}

/** A static pod as Talos renders it. */
export interface PodManifest {
  readonly image: string;
  readonly flags: readonly string[];
  readonly annotations: Readonly<Record<string, string>>;
  /** The error with which the program rejects its configuration files. */
  readonly fileError?: string | undefined;
}

/** The Kubernetes state of a machine. */
export interface KubernetesRuntime {
  kubeletSpec: KubeletSpec | undefined;
  /** Set by the ServiceRestart call, until the kubelet has stopped. */
  isKubeletRestartRequested: boolean;
  /** The kubelet process, while it runs. */
  kubelet: { readonly spec: KubeletSpec; readonly startedMs: number } | undefined;
  /** The version of the static pods' files; absent until Talos has rendered them in this boot. */
  podFilesVersion?: string;
  /** The manifests that Talos serves to the kubelet. */
  manifests: ReadonlyMap<PodName, PodManifest>;
  /** The manifests as the kubelet last fetched them. */
  fetchedManifests: ReadonlyMap<PodName, PodManifest>;
  /** The pods that the container runtime has. They outlive the kubelet. */
  pods: ReadonlyMap<PodName, StaticPod>;
  /** The pods as Talos last fetched them from the kubelet: its StaticPodStatuses. */
  podStatuses: readonly StaticPod[];
  /** The Ready condition in Talos's NodeStatus; `undefined` without a NodeStatus. */
  isNodeReady: boolean | undefined;
  /** Whether Talos has read the control plane addresses from Kubernetes. */
  hasEndpoints: boolean;
  /** The errors of Talos's failing controllers, by name. */
  controllerErrors: ReadonlyMap<string, string>;
  controllerLog: readonly { readonly output: string }[];
}

/** The state at power-on. */
export function createKubernetesRuntime(): KubernetesRuntime {
  const none = new Map<PodName, never>();
  return {
    kubeletSpec: undefined,
    isKubeletRestartRequested: false,
    kubelet: undefined,
    manifests: none,
    fetchedManifests: none,
    pods: none,
    podStatuses: [],
    isNodeReady: undefined,
    hasEndpoints: false,
    controllerErrors: none,
    controllerLog: [],
  };
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options of a run, and its outside world. `direct/` has the real adapters. @module */

import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { ListObjects } from "../../adapters/kubernetes/collections.ts";
import type { ManifestApi } from "../../adapters/kubernetes/manifests/manifest_api.ts";
import type { Clock } from "../../lib/base/clock.ts";
import type { Controller } from "../../lib/cosi/controller.ts";
import type { RuntimeOptions } from "../../lib/cosi/engine/runtime.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { KubernetesCalls } from "../../talos/kubernetes_calls.ts";
import type { KnownNode } from "../check/change/changed_node.ts";
import type { Proposal } from "../check/change/proposal.ts";
import type { Show } from "../ctl/output/redraw.ts";

/** What the user has asked for. */
export interface ApplyOptions {
  readonly proposal: Proposal;
  readonly settings?: { readonly file: string; readonly text: string } | undefined;
  readonly yes?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  /** Tries the files of a run that has stopped again. */
  readonly retry?: boolean | undefined;
  /** With `false`, the run starts even if the Kubernetes API cannot store its Lease. */
  readonly lease?: boolean | undefined;
  /** The IDs of findings, and reason codes. */
  readonly acceptRisk?: readonly string[] | undefined;
  /** A Kubernetes upgrade applies all bootstrap manifests, and not only those of kube-proxy. */
  readonly allManifests?: boolean | undefined;
  /** How long the run stays for late failures. */
  readonly watchMs?: number | undefined;
}

/** A node that has answered. */
export interface ApplyNode extends KnownNode {
  readonly address: string;
  /** The configuration for the next boot. */
  readonly storedConfig: string;
  /** Empty if its image is not from an image factory. */
  readonly schematic: string;
  /** Identifies the present boot, as the key of its Link does. */
  readonly boot: string;
  /** Talos reports the stage "running", and no unmet condition. */
  readonly isReady: boolean;
}

/** The Lease of the runs. */
export interface StoredLease {
  /** Empty for a Lease that does not exist yet. */
  readonly version: string;
  /** Empty if it is free. */
  readonly holder: string;
  readonly renewedMs: number;
  readonly annotations: Readonly<Record<string, string>>;
}

/** A Kubernetes Node. */
export interface StoredNode {
  readonly name: string;
  readonly isCordoned: boolean;
  readonly annotations: Readonly<Record<string, string>>;
}

/** A change of a Node. `null` removes an annotation. */
export interface NodePatch {
  readonly annotations: Readonly<Record<string, string | null>>;
  readonly isCordoned?: boolean;
}

/** All that outlasts a run. Each method throws a `CodedError` without a Kubernetes API. */
export interface ClusterRecords {
  readLease(): Promise<StoredLease | undefined>;
  /** Returns the new version. Throws `conflict` unless the stored Lease has the given one. */
  writeLease(lease: StoredLease): Promise<StoredLease>;
  listNodes(): Promise<readonly StoredNode[]>;
  /** Sends one request. Throws `notFound` without that Node. */
  patchNode(name: string, patch: NodePatch): Promise<void>;
}

/** The cluster at one moment. */
export interface Inspection {
  readonly nodes: readonly ApplyNode[];
  /** One line for each node that did not answer. */
  readonly failures: readonly string[];
  readonly list: ListObjects;
  /** They stay usable for the whole run. */
  readonly records: ClusterRecords;
  /** The address from which this computer calls a node, if it does so directly. */
  findCaller?(node: ApplyNode): Promise<string | undefined>;
}

/** The calls to the cluster. The run passes on only those that a rollout needs. */
export interface ConnectionAdapters {
  readonly talos: TalosApi;
  readonly kubernetes: KubernetesApi;
  readonly watches: Pick<ClusterWatches, "look">;
  readonly manifests: ManifestApi;
  readonly kubernetesCalls: KubernetesCalls;
}

/** The means to change a cluster. */
export interface Connection {
  /** It has no cluster yet. The connection keeps the machines and their reports in it current. */
  readonly state: StateCore;
  readonly adapters: ConnectionAdapters;
  /** The controllers that it needs for that. */
  readonly controllers?: readonly Controller[];
  /** Leaves out a controller of the run. */
  runs?(controller: string): boolean;
}

/** Where a run writes and asks. */
export interface ApplyTerminal {
  /** Prints whole lines. */
  print(text: string): void;
  /** Absent if nobody can answer. */
  confirm?(question: string): Promise<boolean>;
  /** Begins a part of the screen that is redrawn. Absent if the output is a log. */
  startRedrawing?(): Show;
}

/** The outside world of a run. */
export interface ApplyPorts {
  readonly clock: Clock;
  /** Names this process as the holder of the Lease. */
  readonly identity: string;
  readonly terminal: ApplyTerminal;
  onInterrupt(listener: () => void): Disposable;
  /** Reads the cluster anew. Throws a `CodedError` if no node answers. */
  inspect(): Promise<Inspection>;
  /** It is called at most once. */
  connect(nodes: readonly ApplyNode[], cleanup: AsyncDisposableStack): Promise<Connection>;
  /** Ends the run without a further call. */
  readonly signal?: AbortSignal;
  readonly engine?: Partial<RuntimeOptions>;
}

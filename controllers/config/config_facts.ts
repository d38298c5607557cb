// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What decides about the configuration of a machine, and what it can be told.
 *
 * @module
 */

import type { Resource } from "../../cosi/resource.ts";
import type { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfig } from "../../resources/config/cluster_machine_config.ts";
import type { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import type { MachineStatus } from "../../resources/machine/machine_status.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { RemovalAction, RemovalFacts } from "../removal/removal_facts.ts";

/** What the decision depends on besides the ClusterMachine. */
export interface ConfigStatusFacts {
  readonly config: Resource<typeof ClusterMachineConfig> | undefined;
  readonly current: Resource<typeof ClusterMachineConfigStatus> | undefined;
  readonly status: Resource<typeof MachineStatus> | undefined;
  /** The key of the present boot; empty for a machine whose Link is gone. */
  readonly boot: string;
  readonly isConnected: boolean;
  /**
   * The stage that the machine is in, from a session that stands; absent without one. What events
   * told may be old: a machine can have moved on while nobody listened.
   */
  readonly stage: Stage | undefined;
  /** Only for a machine that leaves its cluster. */
  readonly removal: RemovalFacts | undefined;
  /** Absent for a machine that is gone. */
  readonly target: TalosTarget | undefined;
}

/** What has to be done for the machine to have its configuration, or to leave. */
export type ConfigAction =
  | ApplyAction
  /** Asks whether the machine would reboot with a configuration. */
  | { readonly kind: "try"; readonly target: TalosTarget; readonly config: Uint8Array }
  | TrialAction
  | RemovalAction;

/** What is known of a configuration that a machine has taken. */
export interface AppliedConfig {
  /** Empty for none. */
  readonly clusterMachineConfigSha256: string;
  readonly redactedCurrentMachineConfig: string;
}

/** A configuration to apply. */
export interface ApplyAction {
  readonly kind: "apply";
  readonly target: TalosTarget;
  readonly config: Uint8Array;
  /** What the status says of the configuration that the machine has; it stays if it refuses. */
  readonly previous: AppliedConfig;
  /** The machine runs with it on trial, and has to be told all the same. */
  readonly isConfirmation?: true;
}

/** A configuration to give on trial. */
export interface TrialAction {
  readonly kind: "trial";
  readonly target: TalosTarget;
  readonly config: Uint8Array;
  /** Its number, under which a refusal is written down. */
  readonly version: string;
  readonly trialMs: number;
  /** The rest of it needs a reboot, and comes with the confirmation. */
  readonly isNetworkAlone: boolean;
}

/** The status as it stands, for a decision that changes nothing of it. */
export function kept(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { metadata: { annotations }, spec }: Resource<typeof ClusterMachineConfigStatus>,
) {
  return { kind: "write", spec, labels, annotations } as const;
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** The input and action types of the controller that applies machine configurations. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import type { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import type { MachineStatus } from "../../resources/machine/machine.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { AppliedConfig } from "../config/last_change.ts";
import type { RemovalAction, RemovalFacts } from "./removal/removal_facts.ts";

/** The inputs of the plan, in addition to the ClusterMachine. */
export interface ConfigStatusFacts {
  readonly config: Resource<typeof ClusterMachineConfig> | undefined;
  readonly current: Resource<typeof ClusterMachineConfigStatus> | undefined;
  readonly status: Resource<typeof MachineStatus> | undefined;
  /** The WireGuard key that identifies the current boot. Empty if the Link is deleted. */
  readonly boot: string;
  readonly isConnected: boolean;
  /**
   * The machine's stage according to its current session; absent without one. Events are not used,
   * because they can be lost.
   */
  readonly stage: Stage | undefined;
  /** Set only for a machine that is being removed from its cluster. */
  readonly removal: RemovalFacts | undefined;
  /** Absent if the Machine no longer exists. */
  readonly target: TalosTarget | undefined;
}

/** An action that applies a configuration or removes the machine. */
export type ConfigAction =
  | ApplyAction
  /** A dry run that determines whether the configuration would reboot the machine. */
  | { readonly kind: "try"; readonly target: TalosTarget; readonly config: Uint8Array }
  | TrialAction
  | AddressAction
  | RemovalAction;

/** A configuration to apply. */
export interface ApplyAction {
  readonly kind: "apply";
  readonly target: TalosTarget;
  readonly config: Uint8Array;
  /** The applied configuration, which the status keeps if the machine rejects the new one. */
  readonly previous: AppliedConfig;
  /**
   * The machine already runs this configuration in try mode; applying it again makes it permanent.
   */
  readonly isConfirmation?: true;
  /** The machine does not run in its cluster yet, and may install Talos with this configuration. */
  readonly isFirst?: true;
}

/** Control plane addresses to put into the configuration that a worker runs. */
export interface AddressAction {
  readonly kind: "addresses";
  readonly target: TalosTarget;
  readonly addresses: readonly string[];
  readonly status: Resource<typeof ClusterMachineConfigStatus>["spec"];
}

/** A configuration to apply in try mode. */
export interface TrialAction {
  readonly kind: "trial";
  readonly target: TalosTarget;
  readonly config: Uint8Array;
  /** The resource version under which a rejection is stored. */
  readonly version: string;
  readonly trialMs: number;
  /**
   * Only the network settings are tried; the other changes need a reboot and follow with the
   * confirmation.
   */
  readonly isNetworkAlone: boolean;
}

/** A plan that keeps the status, except for `changes`. */
export function kept(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { spec }: Resource<typeof ClusterMachineConfigStatus>,
  changes: Partial<typeof spec> = {},
) {
  return { kind: "write", spec: { ...spec, ...changes }, labels } as const;
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** The input and result types of a removal step. @module */

import type { Reason } from "../../base/reason.ts";
import type { Resource } from "../../cosi/resource.ts";
import type { MachineRemoval } from "../../proto/gen/batuta/controller_state_pb.ts";
import type { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import type { ConfigStatusFacts } from "../config/config_facts.ts";
import type { RemovalAction, RemovalFacts } from "./removal_facts.ts";

/** The result of a step. */
export type Outcome =
  | { readonly kind: "done" }
  /** The removal continues without a reset. */
  | { readonly kind: "letGo" }
  | { readonly kind: "wait"; readonly waiting: Reason }
  | {
    readonly kind: "act";
    readonly action: RemovalAction;
    readonly waiting: Reason;
    /** Written once the action has succeeded. */
    readonly progress?: Partial<MachineRemoval>;
    /** The step ends when the action succeeds. */
    readonly endsStep?: true;
  };

/** The inputs of a step. */
export interface Situation {
  readonly facts: ConfigStatusFacts;
  readonly removal: RemovalFacts;
  readonly current: Resource<typeof ClusterMachineConfigStatus>;
  readonly progress: MachineRemoval;
  /** The time since the step started. */
  readonly elapsedMs: number;
}

/** The step has nothing more to do. */
export const DONE: Outcome = { kind: "done" };

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The facts and actions that the steps in the test of a configuration change share.
 *
 * @module
 */

import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import type { ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import type { Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import type { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import type { ProbeAction } from "../../safety/probes/runner.ts";
import type { VerificationInputs } from "./progress.ts";
import type { Verdict } from "../gate/stabilization.ts";
import { type MachineObservationSpec } from "../../../proto/gen/batuta/observation_pb.ts";
import { type CheckedFirewall } from "./exempt_ports.ts";

export type Spec = SpecOf<typeof ConfigVerification>;
export type Member = Resource<typeof ClusterMachine>;
export type VerificationPlan = Plan<typeof ConfigVerification, VerificationAction>;

/** The inputs of the plan of a machine that has something to verify. */
export interface VerificationFacts extends VerificationInputs {
  readonly canaries: Resource<typeof ClusterCanaries> | undefined;
  readonly maintenance: Resource<typeof ClusterMaintenance> | undefined;
  readonly slotState: SlotState;
  readonly live: LiveStatus | undefined;
  readonly boot: string;
  readonly talosVersion: string;
  /** Whether the server is configured to reboot canaries. */
  readonly hasCanaryReboots: boolean;
  /** Whether the cluster keeps its Kubernetes API while this machine reboots. */
  readonly isDispensable?: boolean;
  /** The machine is broken, or its last change has failed on it, so this change may be its fix. */
  readonly needsFix?: boolean;
  /** A risk or Talos itself keeps the configuration from this machine. */
  readonly isRefused?: boolean;
  readonly observation?: MachineObservationSpec | undefined;
  /** The result of the health checks, once the machine has the configuration. */
  readonly verdict?: Verdict | undefined;
  /** The kubelet is healthy and reaches the API, although the verdict may not have passed. */
  readonly hasKubelet?: boolean;
  /** The kubelet is down or the machine is unreachable, and the change has not failed yet. */
  readonly mayBeRestarting?: boolean;
  /** The health checks that a canary fails after it has passed. */
  readonly regression?: { readonly text: string; readonly isSettled: boolean } | undefined;
  /** The hash of the configuration with which the machine has failed the health gate. */
  readonly failedSha256?: string | undefined;
  /** The server gives the machine its earlier patches back. */
  readonly isRollback?: boolean;
  readonly isFirstOfSet?: boolean;
  /** The nodes of the changed machines against which a later worker is probed. */
  readonly changedPeers?: readonly string[];
  /** Set if the machine has probes, and its next configuration restricts some port. */
  readonly firewall?: CheckedFirewall | undefined;
  /** The cluster has no etcd yet, and so no Kubernetes API. */
  readonly awaitsBootstrap?: boolean;
  readonly isKubernetesUpgrading?: boolean;
  readonly nowMs: number;
}

/** Lists the probes of some kinds, runs probes, or deletes their pods and Services. */
export type VerificationAction =
  | {
    readonly kind: "list";
    readonly kinds: readonly ProbeKind[];
    readonly probes: readonly Probe[];
    readonly baseline: Result;
    /** For a later worker: the pod network is tested only against these nodes. */
    readonly changedPeers?: readonly string[];
  }
  | ProbeAction
  | { readonly kind: "cleanUp" };

/** The ranks of machines as a canary, above those of machines that have no slot. */
export const Rank = {
  MayChangeNow: 9,
  BestWithoutSlot: 16,
  HoldsSlot: 17,
  FailsWithSlot: 18,
} as const;

/** The merits of a machine without a slot. Its rank is their sum plus 1. */
export const Merit = { MayChangeNow: 8, Role: 4, FreeSlot: 2, Ready: 1 } as const;

/** The rank that a machine would have if its set had no free slot. */
export function withoutFreeSlot(rank: number): number {
  return 1 + ((rank - 1) & ~Merit.FreeSlot);
}

/** The interval at which a machine is checked that waits for another, or has failed, in ms. */
export const SLOW_POLL_MS = 5_000;

export function isCanary({ metadata: { id } }: Member, { canaries }: VerificationFacts): boolean {
  return canaries?.spec.canaries.some(({ machine }) => machine === id) === true;
}

export function write({ metadata }: Member, spec: Spec): Write<typeof ConfigVerification, never> {
  return { kind: "write", labels: metadata.labels, spec };
}

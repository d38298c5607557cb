// SPDX-License-Identifier: AGPL-3.0-or-later

/** Situations for tests of the plan of a removal. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { messageOf } from "../../../lib/base/reason.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { ConfigStatusFacts } from "../config_facts.ts";
import type { EtcdMembership, RemovalFacts } from "./removal_facts.ts";
import { planRemoval } from "./removal_plan.ts";
import type { MachineNode } from "../../rollout/disruption/machine_node.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";

/** The machine that is being removed. */
export const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const MACHINE = fakeResource(ClusterMachine, ID, {}, { phase: "tearingDown" });
const NOW_MS = Date.parse("2026-01-01T12:00:00Z");
const TARGET = { machineId: ID, address: "fdae::2", boot: "boot-2" };
const PEER = { machineId: "other", address: "fdae::3", boot: "boot-9" };
/** The node of the machine. */
export const NODE: MachineNode = {
  name: "node-1",
  cluster: { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } },
};
const STEPS = [undefined, "cordon", "drain", "etcd", "reset", "node", "end"];
/** A final check that waits for the drain. */
export const DRAINING = fakeFinalCheck(RemovalReason.DrainingNode("evicting shop/till"));
/** A final check that passes. */
export const DRAINED = fakeFinalCheck();
/** The membership of one of three control planes. */
export const ETCD: EtcdMembership = {
  cluster: "c",
  findAway: () => Promise.resolve([]),
  memberId: 1n,
  nodename: "node-1",
  addresses: [],
  peers: [PEER],
  otherMemberIds: [2n, 3n],
};

/** How a removal differs from the usual one. */
export interface Case {
  /** The step that the removal is at, and for how many seconds. */
  readonly at?: readonly [string, number];
  /** Seconds since the machine accepted a reset, in this boot or in the previous one. */
  readonly resetAgo?: number;
  readonly resetIn?: string;
  readonly resetBoots?: number;
  readonly sha256?: string;
  readonly isCancelable?: boolean;
  readonly stored?: { appliedInBoot?: string; applyingSha256?: string };
  readonly facts?: Partial<ConfigStatusFacts>;
  readonly removal?: Partial<RemovalFacts>;
}

/** A worker that runs one boot after it got its configuration, in a cluster that stays. */
export function planFor({ at, resetAgo, resetIn = "boot-2", sha256 = "hash", ...more }: Case) {
  const ago = (seconds: number) => timestampFromMs(NOW_MS - seconds * 1_000);
  const applied = more.stored ?? {};
  const progress = {
    resetBoots: more.resetBoots ?? 0,
    ...at && { step: STEPS.indexOf(at[0]), since: ago(at[1]) },
    ...resetAgo !== undefined && { resetInBoot: resetIn, resetAt: ago(resetAgo) },
  };
  const removal: RemovalFacts = {
    nowMs: NOW_MS,
    isObserved: true,
    isForced: false,
    isClusterLeaving: false,
    isAuthenticated: true,
    sessionError: "",
    etcd: undefined,
    node: undefined,
    check: DRAINED,
    ...more.removal,
  };
  const facts: ConfigStatusFacts = {
    config: undefined,
    current: fakeResource(
      ClusterMachineConfigStatus,
      ID,
      {
        clusterMachineConfigSha256: sha256,
        appliedInBoot: "boot-1",
        ...applied,
        removal: progress,
      },
    ),
    status: undefined,
    boot: "boot-2",
    isConnected: true,
    stage: Stage.MACHINE_STAGE_RUNNING,
    removal,
    target: TARGET,
    ...more.facts,
  };
  const machine = more.isCancelable ? fakeResource(ClusterMachine, ID, {}) : MACHINE;
  return planRemoval(machine, facts, removal);
}

/** The action, the message and the stored step of a plan. */
export function decide(situation: Case) {
  const plan = planFor(situation);
  if (plan.kind === "write" && plan.spec.removal?.isCleared) {
    const isDryRun = plan.action?.kind === "leaveEtcd" && plan.action.isDryRun;
    return { does: isDryRun ? "dry run" : plan.action?.kind ?? "clear", says: "", next: "" };
  }
  if (plan.kind !== "write") {
    return {
      does: plan.kind,
      says: plan.kind === "wait" ? plan.reason.message : plan.reason,
      next: "",
    };
  }
  return {
    does: plan.action?.kind ?? "wait",
    says: messageOf(plan.waiting),
    next: STEPS[plan.spec.removal?.step ?? 0],
  };
}

/** What happens to a machine that stays as it is while all calls succeed. */
export function walk(situation: Case): string[] {
  const done: string[] = [];
  let at: readonly [string, number] = ["cordon", 0];
  for (let look = 0; look < 20; look++) {
    const { does, next = "" } = decide({ ...situation, at });
    if (does !== "wait") done.push(does);
    if (does === "destroy" || next === at[0]) break;
    at = [next, 0];
  }
  return done;
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** The operations that both the web interface and `ctl --dry-run` offer. @module */

import { ok } from "node:assert/strict";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  caRotation,
  clusterDeletion,
  clusterLock,
  clusterProtection,
} from "../../../ui/app/cluster/cluster_proposals.ts";
import { windowAddition, windowOpening } from "../../../ui/app/cluster/maintenance_proposals.ts";
import { pauseProposal, verbProposal } from "../../../ui/app/cluster/verb_proposals.ts";
import { patchDeletion } from "../../../ui/app/configuration/patch_proposals.ts";
import { EMPTY_DRAFT } from "../../../ui/app/new_cluster/cluster_draft.ts";
import { clusterCreation } from "../../../ui/app/new_cluster/creation_proposal.ts";
import { upgradeProposal } from "../../../ui/app/upgrade/upgrade_proposals.ts";
import type { Api } from "../../../ui/core/connection/api.ts";
import type { MachineRow } from "../../../ui/core/fleet/row.ts";
import { type Choices, planCalls, type Verb } from "../../../ui/core/operations/call_plan.ts";
import { planJoin, planLabels, planRemoval } from "../../../ui/core/operations/write_plans.ts";
import { operationPlan, type ServerOperation } from "../../../ui/core/preview/operation.ts";
import type { Plan, Proposal } from "../../../ui/core/preview/proposal.ts";
import { creation, removal } from "../../../ui/core/preview/steps.ts";
import { planSkips } from "../../../ui/core/operations/skip_plan.ts";
import { NEXT } from "../rollouts/operations.ts";
import { IN_CLUSTER } from "../world/user.ts";

/** Finds a machine by its name. */
export type Rows = (name: string) => MachineRow;
/** Builds the plan that a button proposes. */
export type Planner = (api: Api, row: Rows) => Plan | Promise<Plan>;

/** The text of the file that the word `FILE` names. */
export const SUBNET = "cluster: {network: {serviceSubnets: [10.97.0.0/16]}}";
const WINDOW = { cron: "@daily", duration: "1h", timeZone: "" };

const calls = (verb: Verb, name: string, choices: Choices = {}): Planner => (api, row) =>
  planCalls(api, verb, [row(name)], choices);
/** The planner of a proposal. */
export const proposed = ({ plan }: Proposal): Planner => (api) => plan(api);
const run = (of: (row: Rows) => ServerOperation): Planner => (api, row) =>
  operationPlan(api, "", of(row));

async function getWorkers(api: Api) {
  const set = await api.find(MachineSet, "one-workers");
  ok(set);
  return set;
}

const join = (name: string): Planner => async (api, row) =>
  planJoin(api, [row(name)], await getWorkers(api));

const create = (name: string): Planner => (api, row) =>
  clusterCreation(
    {
      ...EMPTY_DRAFT,
      cluster: { kind: "Cluster", name: "two" },
      sets: [{ kind: "ControlPlane", machines: [row(name).id] }],
    },
    { talos: "1.13.0", kubernetes: "1.34.1", minor: 13 },
  ).plan(api);
const CREATE = "cluster create two --talos 1.13.0 --kubernetes 1.34.1 --control-planes";

/** The command, the page's way to do the same, and a part of what both must say. */
export type Comparison = readonly [string, Planner, RegExp];

/** The operations on a healthy cluster with free machines. */
export const OPERATIONS: readonly Comparison[] = [
  ["cluster scale one --add ceph", join("ceph"), /overwrites \/dev\/sdb.*\(ceph\)/],
  ["cluster scale one --add debian", join("debian"), /unacknowledged.*debian/],
  [
    "cluster scale one --add newer",
    join("newer"),
    /downgraded from Talos 1.14.1 to 1.13.0. \(newer\)/,
  ],
  [
    "cluster scale one --add far-newer",
    join("far-newer"),
    /cannot install the cluster's Talos 1.13.0/,
  ],
  [`${CREATE} newer`, create("newer"), /downgraded from Talos 1.14.1 to 1.13.0. \(newer\)/],
  [`${CREATE} far-newer`, create("far-newer"), /cannot install the cluster's Talos 1.13.0/],
  [
    "cluster scale one --remove worker-1",
    run((row) => ({ case: "scale", value: { cluster: "one", remove: [row("worker-1").id] } })),
    /wipes 1 machine.*\(worker-1\)/,
  ],
  [
    "cluster scale one --workers 1",
    run(() => ({ case: "scale", value: { cluster: "one", workers: 1 } })),
    /wipes 2 machines.*\(worker-\d, worker-\d\)/,
  ],
  [
    "delete machineset one-workers",
    async (api) => ({ steps: [removal(MachineSet, await getWorkers(api))] }),
    /Wipes 3 machines.*worker-2/,
  ],
  ["cluster delete one", proposed(clusterDeletion(["one"])), /Wipes 3 machines.*cp-2/],
  [
    `cluster upgrade one --talos ${NEXT.talos}`,
    proposed(upgradeProposal("", "one", { talos: NEXT.talos })),
    /reboots into Talos 1.13.10.*cp-1/,
  ],
  [
    `cluster upgrade one --kubernetes ${NEXT.kubernetes}`,
    proposed(upgradeProposal("", "one", { kubernetes: NEXT.kubernetes })),
    /Restarts Kubernetes.*worker-1/,
  ],
  [
    "cluster rotate one talos-ca",
    proposed(caRotation("one", "Talos")),
    /Rotates the Talos CA.*cp-1/,
  ],
  ["cluster lock one", proposed(clusterLock("one", true)), /No changes are applied/],
  [
    "cluster set one --deletion-protection on",
    proposed(clusterProtection("one", true)),
    /No client/,
  ],
  [
    "cluster window create one --cron @daily --for 1h",
    proposed(windowAddition("one", WINDOW)),
    /will wait|can start/,
  ],
  ["cluster window open one", proposed(windowOpening("one")), /can start/],
  ["rollout pause one", proposed(pauseProposal("pause", ["one"])), /Pauses cluster one/],
  ["rollout pause --all", proposed(pauseProposal("pause", "all")), /Pauses all clusters/],
  ["rollout resume one", proposed(pauseProposal("resume", ["one"])), /one/],
  [
    "rollout skip worker-2",
    (api, row) => planSkips(api, "Skip", [row("worker-2")]),
    /go on without worker-2/,
  ],
  [
    "rollout skip cp-1",
    (api, row) => planSkips(api, "Skip", [row("cp-1")]),
    /without a control plane/,
  ],
  [
    "rollout undo one",
    proposed(verbProposal("", [{ verb: "undo", target: "one" }])),
    /Reconfigures.*worker-1/,
  ],
  [
    "patch create subnet --cluster one --file FILE",
    () => ({
      steps: [creation(ConfigPatch, "500-subnet", { labels: IN_CLUSTER, spec: { data: SUBNET } })],
    }),
    /unacknowledged.*cp-1/,
  ],
  [
    "patch delete tuning",
    proposed(patchDeletion("tuning")),
    /Reconfigures.*worker-1/,
  ],
  [
    "machine label ceph rack=a",
    (api, row) => planLabels(api, [row("ceph")], { rack: "a" }, []),
    /select by label/,
  ],
  ["machine delete worker-1", (api, row) => planRemoval(api, [row("worker-1")]), /cluster/],
  ["machine reboot worker-1", calls("Reboot", "worker-1"), /is drained and reboots/],
  ["machine reboot worker-3", calls("Reboot", "worker-3"), /it stays drained/],
  ["machine drain worker-2", calls("Drain", "worker-2"), /until "Uncordon"/],
  ["machine reboot cp-1 --force", calls("Reboot", "cp-1", { force: true }), /keeps its quorum/],
  ["machine shutdown cp-1", calls("Shut down", "cp-1"), /keeps its quorum/],
  ["machine cordon worker-1", calls("Cordon", "worker-1"), /no new pods/],
  ["machine uncordon worker-3", calls("Uncordon", "worker-3"), /pods/],
  ["machine drain worker-1", calls("Drain", "worker-1"), /evicted/],
  [
    "machine out-of-service worker-1 --reason fan --power-off",
    calls("Take out of service", "worker-1", { reason: "fan", powerOff: true }),
    /powered off/,
  ],
  [
    "machine return-to-service worker-1",
    calls("Return to service", "worker-1"),
    /not out of service; "Uncordon" ends/,
  ],
  ["machine power-on worker-1", calls("Power on", "worker-1"), /provider/],
  [
    "machine replace worker-1 --with newer",
    (api, row) => planCalls(api, "Replace", [row("worker-1")], { successor: row("newer").id }),
    /newer is downgraded from Talos 1.14.1/,
  ],
  [
    "machine replace worker-1 --with far-newer",
    (api, row) => planCalls(api, "Replace", [row("worker-1")], { successor: row("far-newer").id }),
    /cannot install the cluster's Talos/,
  ],
  ["machine wipe worker-1", calls("Remove from cluster", "worker-1"), /loses its configuration/],
  [
    "machine wipe ceph --disk /dev/sda",
    calls("Wipe disks", "ceph", { disks: ["/dev/sda"] }),
    /sda/,
  ],
  ["machine release worker-1", calls("Release", "worker-1"), /worker-1/],
];

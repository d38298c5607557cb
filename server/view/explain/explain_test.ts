// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import { WaitRegistry } from "../../../lib/cosi/engine/waits.ts";
import { EngineReason } from "../../../lib/cosi/reasons.ts";
import { type Metadata, type Ref, refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { createReader, Explainer } from "./explain.ts";
import { causesOf, groupProblems } from "./problems.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { JoinReason } from "../../../resources/reasons/join.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { Controller } from "../../../resources/system/meta.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { MachineSet, NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { renderExplanation } from "./render.ts";
import { viewOf } from "./testing.ts";
import { diagnose } from "./diagnosis.ts";

const NOW_MS = 1_000_000_000;

/** Creates a fake state with the controllers for Link → Machine → MachineStatus. */
function openWorld(): FakeState {
  const state: FakeState = { resources: [], waits: new WaitRegistry() };
  declare(state, "machine.MachineController", Link, Machine);
  declare(state, "machine.MachineStatusController", Machine, MachineStatus);
  return state;
}

interface FakeState {
  readonly hiddenType?: string;
  readonly resources: RawResource[];
  readonly waits: WaitRegistry;
}

function kindOf({ namespace, type }: ResourceType) {
  return { namespace, type };
}

function declare(
  state: FakeState,
  name: string,
  primary: ResourceType,
  output: ResourceType,
): void {
  put(state, Controller, name, {
    shape: "transform",
    primary: kindOf(primary),
    output: kindOf(output),
  });
}

function put<T extends ResourceType>(
  state: FakeState,
  { namespace, type, schema }: T,
  id: string,
  spec: MessageInitShape<T["schema"]>,
  change: Partial<Metadata> = {},
): void {
  const metadata: Metadata = {
    namespace,
    type,
    id,
    version: 1,
    owner: "",
    phase: "running",
    created: undefined,
    updated: undefined,
    finalizers: [],
    labels: {},
    annotations: {},
    ...change,
  };
  const protoSpec = toBinary(schema, create(schema, spec));
  state.resources.push(new RawResource(metadata, protoSpec));
}

function putWait(
  state: FakeState,
  type: ResourceType,
  id: string,
  { code, severity, message }: Reason,
  more: MessageInitShape<typeof ControllerWait.schema> = {},
): void {
  put(state, ControllerWait, `${state.resources.length}`, {
    controller: "machine.MachineStatusController",
    itemType: type.type,
    itemId: id,
    state: "waiting",
    code,
    severity,
    reason: message,
    since: timestampFromMs(NOW_MS - 180_000),
    ...more,
  }, { labels: { [LABEL_ITEM_ID]: id } });
}

/** Lets the controller of Machines decline a Link. */
function decline({ waits }: FakeState, id: string, reason: string): void {
  const { code, severity } = EngineReason.NotApplicable(reason);
  const item = { controller: "machine.MachineController", type: Link.type, id };
  const rest = { blockers: [], attempts: 0, sinceMs: NOW_MS - 180_000 };
  waits.set({ ...item, state: "declined", code, severity, reason, ...rest });
}

function readerOf({ resources, hiddenType, waits }: FakeState, nowMs: number) {
  return createReader(viewOf(resources), viewOf(resources, hiddenType), { waits }, nowMs);
}

function explain(state: FakeState, ref: Ref, nowMs: number) {
  return new Explainer(readerOf(state, nowMs)).explain(ref);
}

async function textOf(
  state: FakeState,
  type: ResourceType,
  id: string,
  isVerbose = false,
): Promise<string> {
  const explanation = await explain(state, refOf(type, id), NOW_MS);
  const { obstacles } = await diagnose(readerOf(state, NOW_MS), causesOf(explanation), Infinity);
  return renderExplanation(obstacles, NOW_MS, isVerbose ? [explanation] : []);
}

async function codesOf(state: FakeState, type: ResourceType, id: string): Promise<string[]> {
  const explanation = await explain(state, refOf(type, id), NOW_MS);
  return groupProblems(causesOf(explanation), NOW_MS).map(({ obstacle }) => obstacle.code);
}

const A = "1d4f0c6e-0000-4000-8000-00000000000a";
const B = "1d4f0c6e-0000-4000-8000-00000000000b";
const IN_PROD = { labels: { [LABEL_CLUSTER]: "prod" } };
const READY = { stage: Stage.RUNNING, ready: true, configUpToDate: true };

/** The cluster "prod" with the machines node-a and node-b. */
function openCluster(ofA: MessageInitShape<typeof ClusterMachineStatus.schema> = READY): FakeState {
  const state = openWorld();
  put(state, Cluster, "prod", {});
  put(state, Controller, "cluster.Status", {
    primary: kindOf(Cluster),
    inputs: [{ kind: kindOf(ClusterMachine), rule: "byLabel", label: LABEL_CLUSTER }],
  });
  for (const [id, hostname] of [[A, "node-a"], [B, "node-b"]] as const) {
    put(state, Link, id, {});
    put(state, Machine, id, {});
    put(state, MachineStatus, id, { connected: true, cluster: "prod", network: { hostname } });
    put(state, ClusterMachine, id, {}, IN_PROD);
    put(state, ClusterMachineStatus, id, id === A ? ofA : READY, IN_PROD);
  }
  return state;
}

Deno.test("explain() shows the invalid patch first, for every resource that the patch affects", async () => {
  const error = 'Cannot generate configuration: wrong CNI (config patch "500 cni")';
  const state = openCluster({ ...READY, lastConfigError: error });
  put(state, ConfigPatch, "500 cni", {}, IN_PROD);
  putWait(state, Cluster, "prod", ClusterReason.MachineSetConfigErrors(`${A}: ${error}`));
  putWait(state, ClusterMachine, A, ConfigReason.InvalidConfig(error));
  putWait(state, ClusterMachine, A, ConfigReason.InvalidConfigPatch(error), {
    blockers: [refOf(ConfigPatch, "500 cni")],
  });
  const starts = [[Machine, A], [ClusterMachine, A], [Cluster, "prod"], [
    ConfigPatch,
    "500 cni",
  ]] as const;
  for (const [type, id] of starts) {
    deepStrictEqual((await textOf(state, type, id)).split("\n"), [
      `Action required: ${error}`,
      "  Remedy 1:  Fix or delete the config patch.",
      "             batuta ctl patch edit '500 cni'",
      "             Loses: the patch, if you delete it.",
      "  Machine:   node-a",
      "  Reason:    InvalidConfigPatch, for 3m",
      "",
    ]);
  }
  match(
    await textOf(state, Machine, A, true),
    /machine\.MachineStatusController has waited for 3m/,
  );
  strictEqual(await textOf(state, Machine, B), "No pending operations.\n");
});

Deno.test("explain() reports the error of a machine although no controller waits", async () => {
  deepStrictEqual(
    await codesOf(openCluster({ ...READY, lastConfigError: "refused" }), Machine, A),
    ["InvalidConfig"],
  );
  deepStrictEqual(await codesOf(openCluster({ stage: Stage.RUNNING }), Machine, A), [
    "MachineUnhealthy",
  ]);
});

Deno.test("explain() reports a pause as blocked, regardless of its reason text", async () => {
  const state = openCluster();
  const pause = { reason: "Cannot reboot during the audit", except: [B] };
  put(state, ClusterMaintenance, "prod", { pause });
  const text = await textOf(state, Machine, A);
  match(text, /^Blocked: the cluster is paused: Cannot reboot during the audit\n/);
  match(text, /batuta ctl rollout resume prod\n/);
  deepStrictEqual(await codesOf(state, Machine, B), []);
});

Deno.test("explain() orders by severity, groups machines and uses host names", async () => {
  const state = openCluster();
  putWait(state, Cluster, "prod", RolloutReason.WaitingForRolloutSlot([B]));
  for (const id of [A, B]) putWait(state, ClusterMachine, id, RolloutReason.MachineLocked());
  deepStrictEqual(await codesOf(state, Cluster, "prod"), [
    "MachineLocked",
    "WaitingForRolloutSlot",
  ]);
  const text = await textOf(state, Cluster, "prod");
  match(text, /Machine: +node-a, node-b\n/);
  match(text, /^In progress: .*node-b must finish first$/m);
  doesNotMatch(text, /Controller/);
});

Deno.test("explain() reports a patch for a cluster that does not exist", async () => {
  const state = openCluster();
  put(state, ConfigPatch, "p", {}, { labels: { [LABEL_CLUSTER]: "prdo" } });
  deepStrictEqual(await codesOf(state, ConfigPatch, "p"), ["ParentNotFound"]);
});

Deno.test("explain() reports the join refusal of a machine that is not registered", async () => {
  const state = openWorld();
  const { code, message: reason } = JoinReason.MachineRevoked(A);
  put(state, JoinRefusal, A, { code, reason });
  deepStrictEqual(await codesOf(state, Machine, A), ["MachineRevoked"]);
});

Deno.test("explain() follows a missing resource to its source", async () => {
  const state = openWorld();
  match(await textOf(state, MachineStatus, "m"), /^Action required: Link "m" does not exist/);
  put(state, Link, "m", {});
  putWait(state, Link, "m", ClusterReason.WaitingForDependency("an address"));
  match(await textOf(state, Machine, "m"), /^In progress: waiting for an address/);
});

Deno.test("explain() says why a controller creates no output, but only for that output", async () => {
  const state = openWorld();
  put(state, Link, "m", {});
  decline(state, "m", "it is not accepted");
  deepStrictEqual(await codesOf(state, Machine, "m"), ["NotApplicable"]);
  const hiding = { ...state, hiddenType: ControllerWait.type };
  doesNotMatch(await textOf(hiding, Machine, "m", true), /not accepted/);
  deepStrictEqual(await codesOf(state, Link, "m"), []);
});

Deno.test("explain() follows derived resources, and reads a wait without a code as progress", async () => {
  const state = openWorld();
  put(state, Link, "m", {});
  put(state, Machine, "m", {});
  putWait(state, Machine, "m", MachineReason.MachineNotReady("Cannot be"), {
    code: "",
    severity: "",
  });
  match(await textOf(state, Link, "m"), /^In progress: Cannot be/);
});

Deno.test("explain() names a finalizer of another program", async () => {
  const state = openWorld();
  put(state, Link, "m", {}, {
    phase: "tearingDown",
    finalizers: ["machine.MachineController", "other"],
  });
  deepStrictEqual(await codesOf(state, Link, "m"), ["ForeignFinalizer"]);
});

Deno.test("explain() does not report optional inputs as missing", async () => {
  const state = openWorld();
  declare(state, "repairs", ClusterMaintenance, ClusterRepairStatus);
  put(state, Controller, "slots", {
    inputs: [ClusterRepairStatus, NodeForceDestroyRequest].map((type) => ({
      kind: kindOf(type),
      rule: "sameId",
    })),
  });
  put(state, MachineSet, "s", {});
  putWait(state, MachineSet, "s", RolloutReason.WaitingForRolloutSlot(), { controller: "slots" });
  doesNotMatch(await textOf(state, MachineSet, "s", true), /does not exist/);
});

Deno.test("explain() keeps the reason of a wait if a controller has declined to create an input", async () => {
  const state = openWorld();
  put(state, Controller, "backups", { inputs: [{ kind: kindOf(Machine), rule: "sameId" }] });
  put(state, MachineSet, "s", {});
  decline(state, "s", "no recovery was asked for");
  putWait(state, MachineSet, "s", ClusterReason.WaitingForDependency("etcd"), {
    controller: "backups",
  });
  deepStrictEqual(await codesOf(state, MachineSet, "s"), ["WaitingForDependency"]);
});

Deno.test("explain() does not say that a hidden resource is missing", async () => {
  const state = openWorld();
  const hiding = { ...state, hiddenType: Machine.type };
  put(state, Link, "m", {});
  const text = await textOf(hiding, Machine, "m", true);
  match(text, /"m" is not available over the API/);
  doesNotMatch(text, /does not exist/);
});

Deno.test("explain() shows the wait of any controller at its primary and at its status", async () => {
  const state = openWorld();
  const primary = { ...Link, type: "Widgets.example.com" };
  const status = { ...Link, type: "WidgetStatuses.example.com" };
  declare(state, "widgets", primary, status);
  put(state, primary, "w", {});
  put(state, status, "w", {}, { owner: "widgets" });
  putWait(state, primary, "w", ConfigReason.SecretNotFound("token"), { controller: "widgets" });
  for (const type of [primary, status]) {
    deepStrictEqual(await codesOf(state, type, "w"), ["SecretNotFound"]);
  }
  deepStrictEqual(await codesOf({ ...state, hiddenType: primary.type }, status, "w"), []);
});

Deno.test("a summary that needs a person is not hidden by normal progress below it", async () => {
  const state = openCluster();
  putWait(state, Cluster, "prod", ClusterReason.MachineSetConfigErrors(`${A}: rejected`), {
    blockers: [refOf(Machine, "other")],
  });
  decline(state, "other", "nothing to create");
  deepStrictEqual(await codesOf(state, Cluster, "prod"), ["MachineSetConfigErrors"]);
});

Deno.test("explain() does not blame an absent input for a call that is in progress", async () => {
  const state = openWorld();
  put(state, Controller, "test.Acting", {
    primary: kindOf(Link),
    inputs: [{ kind: kindOf(Machine), rule: "sameId" }],
  });
  put(state, Link, A, {});
  decline(state, A, "nothing needs it");
  const acting = EngineReason.ActionInProgress();
  putWait(state, Link, A, acting, { controller: "test.Acting", state: "acting" });
  deepStrictEqual(await codesOf(state, Link, A), [acting.code]);
});

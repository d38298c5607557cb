// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { type PastChange, PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as UpgradeStep,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { type Obstacle, ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { AppliedPatches, ConfigRollback } from "../../../resources/config/config_rollback.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { readConfigState } from "./configs.ts";
import { assignFaults } from "./faults.ts";
import type { ProgressFacts } from "./operation.ts";
import { listOperations } from "./operations.ts";
import { listPatchStatuses } from "./patches.ts";
import { at, factsOf, machineOf, resourceOf } from "./testing.ts";
import { conclude } from "./verdict.ts";

type Resources = Resource<ResourceType>[];

const labels = { [LABEL_CLUSTER]: "prod" };
const WITH_PATCH = { ids: ["p"], texts: ["text"] };
const PATCH = resourceOf(ConfigPatch, "p", {}, {
  labels,
  annotations: { name: "no-forward" },
  created: at(2_000),
});
const CREATION = create(PastChangeSchema, {
  number: 7n,
  timeMs: 2_000_000,
  actor: "alice",
  verb: "created",
  type: ConfigPatch.type,
  id: "p",
  cluster: "prod",
  after: { labels, annotations: { name: "no-forward" } },
});

/** A machine that the patch selects. It got its present configuration at `seconds`. */
function member(id: string, stage: "queued" | "locked" | "verifying" | "done", seconds = 1_500) {
  const configUpToDate = stage === "verifying" || stage === "done";
  const annotations = stage === "locked" ? { [ANNOTATION_MACHINE_LOCKED]: "" } : {};
  return [
    resourceOf(MachineSetNode, id, {}, { labels, annotations }),
    resourceOf(ClusterMachineStatus, id, { ready: true, configUpToDate }, {
      labels,
      annotations: { [ANNOTATION_WAS_READY]: "" },
    }),
    resourceOf(ClusterMachineConfigStatus, id, {
      clusterMachineConfigSha256: "sha",
      gate: stage === "verifying" ? GateState.PENDING : GateState.NONE,
      lastChange: { time: at(seconds) },
    }),
    resourceOf(ClusterMachineConfigPatch, id, { patchIds: ["p"], patches: ["text"] }),
    resourceOf(AppliedPatches, id, { passed: stage === "done" ? WITH_PATCH : {} }),
  ];
}

function obstacle(code: string, id: string): Obstacle {
  const { severity = "" } = findReason(code) ?? {};
  const needsPerson = severity === "actionRequired";
  return create(ObstacleSchema, {
    code,
    severity,
    needsPerson,
    reason: code,
    machine: id,
    refs: [{ id }],
  });
}

/** Derives the view; `open` are the machines that have a blocker. */
function derive(
  resources: Resources,
  open: readonly string[],
  { problems = [], changes = [CREATION], ...own }: Partial<
    ProgressFacts & { problems: Obstacle[]; changes: PastChange[] }
  > = {},
) {
  const facts: ProgressFacts = {
    ...factsOf(resources),
    unconfigured: new Map(open.map((id) => [id, "config"])),
    history: { recent: () => changes, ofPatches: () => changes, readable: (all) => all },
    ...own,
  };
  const configs = readConfigState(facts);
  const operations = listOperations(facts, configs);
  assignFaults(operations, problems, facts.rows);
  for (const operation of operations) conclude(facts, operation);
  const [operation] = operations;
  return {
    operation,
    machines: operation?.machines.map(({ id, phase, isCanary }) =>
      `${id} ${phase}${isCanary ? " canary" : ""}`
    ),
    actions: operation?.actions.map(({ command }) => command.replace("batuta ctl ", "")),
    patches: listPatchStatuses(facts, configs, operations).map(({ phase, text }) =>
      `${phase}: ${text}`
    ),
  };
}

const TESTING: Resources = [
  PATCH,
  ...member("cp1", "queued"),
  ...member("w1", "queued"),
  ...member("w2", "verifying", 2_010),
  resourceOf(ClusterCanaries, "prod", { canaries: [{ machine: "w2" }] }),
];
const ALL = ["cp1", "w1", "w2"];

Deno.test("a patch shows its author, its canary with each check, and the queued machines", () => {
  const probes = [
    { kind: "dns", target: "example.com", baseline: Result.PASSED, result: Result.PASSED },
    { kind: "time", baseline: Result.PASSED },
    { kind: "pull", baseline: Result.FAILED, message: "no registry" },
  ];
  const { operation, machines, actions, patches } = derive(
    [...TESTING, resourceOf(ConfigVerification, "w2", { probes })],
    ALL,
  );
  strictEqual(operation?.headline, "Rolling out patch no-forward: 0 of 3 machines done");
  deepStrictEqual(operation.changes.map(({ author, number }) => [author, number]), [["alice", 7n]]);
  deepStrictEqual(machines, ["w2 verifying canary", "cp1 queued", "w1 queued"]);
  deepStrictEqual(operation.machines[0]?.checks.map(({ name, result }) => `${name}: ${result}`), [
    "health gate: running",
    "probe dns example.com: passed",
    "probe time: running",
    "probe pull: untested",
  ]);
  deepStrictEqual(actions, ["cluster pause prod", "revert 7"]);
  deepStrictEqual(patches, ["progressing: rolling out, on 0 of 3 machines"]);
});

Deno.test("a rollback names its machine, counts the untouched ones, and needs a person", () => {
  const rollback = resourceOf(ConfigRollback, "w2", {
    failed: WITH_PATCH,
    restored: {},
    isComplete: true,
    failure: { summary: "the network probe fails", since: at(2_010) },
  });
  const { operation, machines, actions, patches } = derive([...TESTING, rollback], ALL);
  strictEqual(
    operation?.headline,
    "Patch no-forward was rolled back on host-w2; the other 2 machines are untouched",
  );
  deepStrictEqual([operation.phase, operation.needsPerson, operation.obstacle?.reason], [
    "rolled-back",
    true,
    "the network probe fails",
  ]);
  deepStrictEqual(machines, ["w2 rolled-back canary", "cp1 queued", "w1 queued"]);
  deepStrictEqual(actions, ["revert 7", "patch retry prod"]);
  deepStrictEqual(patches, ["rolled-back: rolled back on host-w2"]);
});

Deno.test("a caller who may not read patches gets the same machines, and no name", () => {
  const { operation, machines, patches } = derive(TESTING, ALL, { mayRead: () => false });
  strictEqual(operation?.title, "Rolling out a configuration change");
  deepStrictEqual([operation.changes, patches], [[], []]);
  deepStrictEqual(machines, derive(TESTING, ALL).machines);
});

Deno.test("without recorded patches and a history, the time of the write names the patch", () => {
  const resources = [PATCH, ...member("w1", "queued"), ...member("w2", "done", 2_010)]
    .filter(({ metadata }) => metadata.type !== AppliedPatches.type);
  const { operation, machines, actions } = derive(resources, ["w1"], { changes: [] });
  strictEqual(operation?.headline, "Rolling out patch no-forward: 1 of 2 machines done");
  deepStrictEqual([machines, actions], [["w2 done", "w1 queued"], ["cluster pause prod"]]);
});

Deno.test("a finished patch is watched, and a locked machine keeps no rollout open", () => {
  const done = [PATCH, ...member("w1", "done", 2_020), ...member("w2", "done", 2_010)];
  const watch = resourceOf(RolloutWatch, "prod", {
    machines: [{ changes: ["p@1"], until: at(2_620) }],
  });
  const { operation, machines, patches } = derive([...done, watch], []);
  deepStrictEqual([operation?.phase, operation?.watchUntilMs], ["watching", 2_620_000]);
  deepStrictEqual(machines, ["w2 done", "w1 done"]);
  deepStrictEqual(patches, ["watching: applied, and watched for late failures"]);
  deepStrictEqual(derive(done, []).patches, ["applied: applied"]);
  const partial = derive([...done, ...member("w3", "locked")], ["w3"]);
  strictEqual(partial.operation, undefined);
  deepStrictEqual(partial.patches, ["partial: on 2 of 3 machines; skipped: host-w3"]);
});

Deno.test("only a pause without an end needs a person, and only after the running step", () => {
  const verdictOf = (resources: Resources, pause: { until?: ReturnType<typeof at> }) => {
    const maintenance = resourceOf(ClusterMaintenance, "prod", { pause });
    const { operation, actions } = derive([...resources, maintenance], ALL);
    return [operation?.phase, operation?.needsPerson, actions?.[0]];
  };
  const queued = [PATCH, ...member("w1", "queued")];
  deepStrictEqual(verdictOf(queued, {}), ["paused", true, "cluster resume prod"]);
  deepStrictEqual(verdictOf(queued, { until: at(20_000) }), [
    "paused",
    false,
    "cluster resume prod",
  ]);
  deepStrictEqual(verdictOf(TESTING, {}).slice(0, 2), ["progressing", false]);
});

Deno.test("a fault that the change may fix, or of a machine whose turn is later, stops nothing", () => {
  const phaseOf = (resources: Resources, code: string) =>
    derive(resources, ALL, { problems: [obstacle(code, "w1")] }).operation?.phase;
  const queued = [PATCH, ...member("w1", "queued")];
  deepStrictEqual(
    ["MachineUnhealthy", "HealthGateFailed", "SecretNotFound"].map((code) => phaseOf(queued, code)),
    ["progressing", "progressing", "blocked"],
  );
  strictEqual(phaseOf(TESTING, "MachineDisconnected"), "progressing");
});

Deno.test("an upgrade that waits for a drained machine is blocked, and offers the uncordon", () => {
  const upgrade = { standing: UpgradeState.UPGRADING, step: UpgradeStep.DRAIN };
  const { operation, machines, actions } = derive(
    [
      ...["cp1", "w1"].flatMap((id) => machineOf(id, "ready")),
      resourceOf(TalosUpgradeStatus, "prod", { lastUpgradeVersion: "1.12.11" }),
      resourceOf(MachineUpgrade, "w1", { standing: UpgradeState.DUE }),
      resourceOf(MachineUpgrade, "cp1", upgrade),
      resourceOf(MachineDisruption, "cp1", { purpose: Purpose.UPGRADE, step: Step.QUEUED }),
      resourceOf(ClusterDisruptions, "prod", {
        grants: [{ machine: "w1", purpose: Purpose.DRAIN }],
      }),
    ],
    [],
    { problems: [obstacle("DrainUsesBudget", "cp1")] },
  );
  deepStrictEqual([operation?.phase, operation?.needsPerson], ["blocked", true]);
  deepStrictEqual(machines, ["cp1 queued", "w1 queued"]);
  deepStrictEqual(actions, ["machine uncordon w1", "cluster upgrade prod --abort"]);
});

Deno.test("a rolling reboot lists the machines that are back, and not those that were withdrawn", () => {
  const request = { purpose: Purpose.REBOOT };
  const protoSpec = toBinary(DisruptionRequest.schema, create(DisruptionRequest.schema, request));
  const change = (id: string, isDeletion = false) =>
    create(PastChangeSchema, {
      type: DisruptionRequest.type,
      id,
      timeMs: 1_000_000,
      actor: "bob",
      ...!isDeletion && { after: { protoSpec } },
    });
  const { operation, machines } = derive(
    [
      ...["w1", "w2", "w3", "w4"].flatMap((id) => machineOf(id, "ready")),
      ...["w1", "w2"].map((id) => resourceOf(DisruptionRequest, id, request)),
      resourceOf(MachineDisruption, "w2", { ...request, step: Step.DRAIN }),
    ],
    [],
    { changes: [change("w4", true), ...["w4", "w3", "w2", "w1"].map((id) => change(id))] },
  );
  ok(operation);
  strictEqual(operation.headline, "Rebooting machines: 1 of 3 machines rebooted");
  deepStrictEqual(machines, ["w3 done", "w2 applying", "w1 queued"]);
  strictEqual(operation.changes[0]?.author, "bob");
});

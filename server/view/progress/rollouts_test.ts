// SPDX-License-Identifier: AGPL-3.0-or-later

import { Rollout } from "../../../resources/rollout/rollout.ts";
import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
  RolloutSpec_Outcome as Outcome,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as UpgradeStep,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { type Obstacle, ObstacleSchema, RemedySchema } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { Controller } from "../../../resources/system/meta.ts";
import { assignFaults } from "./faults.ts";
import type { ProgressFacts } from "./operation.ts";
import { listOperations } from "./operations.ts";
import { listPatchStatuses } from "./patches.ts";
import { at, factsOf, machineOf, recordsOf, resourceOf, type RolloutInit } from "./testing.ts";
import { conclude } from "./verdict.ts";
import { commandRemedy, manualRemedy, NO_LOSS } from "../../../resources/reasons/remedy.ts";
import { addActions } from "./actions.ts";

type Resources = Resource<ResourceType>[];

const labels = { [LABEL_CLUSTER]: "prod" };
const WITH_PATCH = { ids: ["p"], texts: ["text"] };
const PATCH = resourceOf(ConfigPatch, "p", {}, {
  labels,
  annotations: { name: "no-forward" },
  created: at(2_000),
});
const CAUSE = {
  number: 7n,
  author: "alice",
  verb: "created",
  type: ConfigPatch.type,
  id: "p",
  name: "no-forward",
};
const SPEC = { change: { kind: Kind.PATCH, subject: "p" }, cause: CAUSE };

/** The patch, its machines and its rollout, and further rollouts. */
function patching(machines: RolloutInit["machines"], ...others: RolloutInit[]): Resources {
  const members = Object.keys(machines).flatMap((id) => [
    resourceOf(MachineSetNode, id, {}, { labels }),
    resourceOf(ClusterMachineStatus, id, { ready: true, configUpToDate: true }, {
      labels,
      annotations: { [ANNOTATION_WAS_READY]: "" },
    }),
  ]);
  return [PATCH, ...members, ...recordsOf({ spec: SPEC, machines }, ...others)];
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

function derive(
  resources: Resources,
  { problems = [], ...own }: Partial<ProgressFacts & { problems: Obstacle[] }> = {},
) {
  const facts: ProgressFacts = { ...factsOf(resources), ...own };
  const operations = listOperations(facts);
  assignFaults(facts, operations, problems, facts.rows);
  for (const operation of operations) conclude(facts, operation);
  const [operation] = operations;
  return {
    operation,
    headlines: operations.map(({ headline }) => headline),
    machines: operation?.machines.map(({ id, phase, isCanary }) =>
      `${id} ${phase}${isCanary ? " canary" : ""}`
    ),
    async listActions() {
      ok(operation);
      await addActions(facts, operation);
      return operation.actions.map(({ command }) => command.replace("batuta ctl ", ""));
    },
    patches: listPatchStatuses(facts, operations).map(({ phase, text }) => `${phase}: ${text}`),
  };
}

const CANARY = { phase: Phase.VERIFYING, received: at(2_010), isCanary: true };
const QUEUED = { cp1: Phase.QUEUED, w1: Phase.QUEUED };
const TESTING = patching({ ...QUEUED, w2: CANARY });
const ROLLED_BACK = { ...QUEUED, w2: { ...CANARY, phase: Phase.ROLLED_BACK } };

Deno.test("a patch shows its author, its canary with each check, and the queued machines", async () => {
  const probes = [
    { kind: "dns", target: "example.com", baseline: Result.PASSED, result: Result.PASSED },
    { kind: "time", baseline: Result.PASSED },
    { kind: "pull", baseline: Result.FAILED, message: "no registry" },
  ];
  const { operation, machines, listActions, patches } = derive(
    [...TESTING, resourceOf(ConfigVerification, "w2", { probes })],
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
  strictEqual(operation.machines[0].checks[1]?.statement, "The machine resolves example.com");
  // The canary is not connected, so it can be skipped before any timeout.
  deepStrictEqual(await listActions(), [
    "rollout pause prod",
    "rollout undo prod/r0",
    "rollout skip w2",
    "rollout pause prod/r0",
  ]);
  deepStrictEqual(patches, ["progressing: rolling out, on 0 of 3 machines"]);
});

Deno.test("a rollback names its machine, counts the untouched ones, and needs a person", async () => {
  const rollback = resourceOf(ConfigRollback, "w2", {
    failed: WITH_PATCH,
    restored: {},
    isComplete: true,
    failure: { summary: "the network probe fails", since: at(2_010) },
  });
  const { operation, machines, listActions, patches } = derive([
    ...patching(ROLLED_BACK),
    ...recordsOf({ spec: { ...SPEC, outcome: Outcome.ROLLED_BACK }, machines: ROLLED_BACK }),
    rollback,
  ]);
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
  deepStrictEqual(await listActions(), [
    `rollout undo prod/${operation.rollouts[0]}`,
    "rollout resume prod/config",
  ]);
  deepStrictEqual(patches, ["rolled-back: rolled back on host-w2"]);
});

Deno.test("a caller who may not read patches gets the same machines, and no name", () => {
  const { operation, machines, patches } = derive(TESTING, { mayRead: () => false });
  strictEqual(operation?.title, "Rolling out a configuration change");
  deepStrictEqual([operation.changes, patches], [[], []]);
  deepStrictEqual(machines, derive(TESTING).machines);
});

Deno.test("a patch beside a rolled back one has its own operation and status", () => {
  const urgent = {
    spec: {
      change: { kind: Kind.PATCH, subject: "urgent" },
      cause: { ...CAUSE, id: "urgent", name: "urgent" },
    },
    machines: Object.fromEntries(["cp1", "w1", "w2"].map((id) => [id, { configSha256: "sha" }])),
  };
  const resources = [
    ...patching(ROLLED_BACK, urgent),
    resourceOf(ConfigPatch, "urgent", {}, { labels }),
  ];
  const { headlines, patches } = derive(resources, {
    problems: [obstacle("PatchRolledBack", "w2"), obstacle("PatchHeld", "w1")],
  });
  deepStrictEqual(headlines, [
    "Patch no-forward was rolled back on host-w2; the other 2 machines are untouched",
    "Rolling out patch urgent: 0 of 3 machines done",
  ]);
  deepStrictEqual(patches, [
    "rolled-back: rolled back on host-w2",
    "progressing: rolling out, on 0 of 3 machines",
  ]);
  strictEqual(
    derive(resources, { problems: [obstacle("SecretNotFound", "w1")] }).patches[1],
    "blocked: blocked, on 0 of 3 machines",
  );
});

Deno.test("a change is an operation before its Rollout is written, and while it cannot be generated", () => {
  const early = TESTING.filter(({ metadata }) => metadata.type !== Rollout.type);
  deepStrictEqual(derive(early).machines, derive(TESTING).machines);
  deepStrictEqual(
    derive(patching({ w1: Phase.PASSED }), { unconfigured: new Set(["w1"]) }).machines,
    ["w1 queued"],
  );
});

Deno.test("a finished patch is watched, and a locked machine keeps no rollout open", () => {
  const passed = {
    w1: { phase: Phase.PASSED, received: at(2_020) },
    w2: { phase: Phase.PASSED, received: at(2_010) },
  };
  const done = patching(passed);
  const watch = resourceOf(RolloutWatch, "prod", {
    machines: [{ changes: ["p@1"], until: at(2_620) }],
  });
  const { operation, machines, patches } = derive([...done, watch]);
  deepStrictEqual([operation?.phase, operation?.watchUntilMs], ["watching", 2_620_000]);
  deepStrictEqual(machines, ["w2 done", "w1 done"]);
  deepStrictEqual(patches, ["watching: applied, and watched for late failures"]);
  deepStrictEqual(derive(done).patches, ["applied: applied"]);
  const partial = derive(patching({ ...passed, w3: { isSkipped: true } }));
  strictEqual(partial.operation, undefined);
  deepStrictEqual(partial.patches, ["partial: on 2 of 3 machines; skipped: host-w3"]);
});

Deno.test("rollouts to different machines, and finished ones, have their own titles and counts", () => {
  const headlinesOf = (record: RolloutInit["machines"][string], ...more: Resources) =>
    derive([
      ...patching({ cp1: record, w1: record, w2: record }, {
        spec: {
          change: { kind: Kind.PATCH, subject: "kub" },
          cause: { ...CAUSE, id: "kub", name: "kub" },
          started: at(2_100),
        },
        machines: { w1: record, w2: record },
      }),
      ...more,
    ]).headlines;
  deepStrictEqual(headlinesOf(Phase.QUEUED), [
    "Rolling out patch no-forward: 0 of 3 machines done",
    "Rolling out patch kub: 0 of 2 machines done",
  ]);
  const watch = resourceOf(RolloutWatch, "prod", { machines: [{ changes: ["p@1", "kub@1"] }] });
  deepStrictEqual(
    headlinesOf({ phase: Phase.PASSED, queued: at(2_100), received: at(2_200) }, watch),
    [
      "Patch kub is rolled out to 2 machines, and is watched for late failures",
      "Patch no-forward is rolled out to 3 machines, and is watched for late failures",
    ],
  );
});

Deno.test("any wait of the machine's own controller blocks it, and no wait of another", () => {
  const stateWith = (output: ResourceType) => {
    const wait = { controller: "c", itemId: "w1", state: "waiting", severity: "blocked" };
    const { operation } = derive([
      ...patching({ w1: Phase.APPLYING }),
      resourceOf(Controller, "c", { output: { type: output.type } }),
      resourceOf(ControllerWait, "c/w1", { ...wait, code: "NewReason", reason: "it is held" }, {
        labels: { [LABEL_ITEM_ID]: "w1" },
      }),
    ], { problems: [obstacle("NewReason", "w1")] });
    return [operation?.phase, operation?.machines[0]?.state, operation?.machines[0]?.text];
  };
  deepStrictEqual(stateWith(ClusterMachineConfigStatus), ["blocked", "blocked", "it is held"]);
  deepStrictEqual(stateWith(MachineUpgrade), ["progressing", "active", ""]);
});

Deno.test("only a pause without an end needs a person, and only after the running step", async () => {
  const verdictOf = async (resources: Resources, pause: { until?: ReturnType<typeof at> }) => {
    const maintenance = resourceOf(ClusterMaintenance, "prod", { pause });
    const { operation, listActions } = derive([...resources, maintenance]);
    return [operation?.phase, operation?.needsPerson, (await listActions())[0]];
  };
  const queued = patching({ w1: Phase.QUEUED });
  deepStrictEqual(await verdictOf(queued, {}), ["paused", true, "rollout resume prod"]);
  deepStrictEqual(await verdictOf(queued, { until: at(20_000) }), [
    "paused",
    false,
    "rollout resume prod",
  ]);
  deepStrictEqual(await verdictOf(TESTING, {}), ["paused", false, "rollout resume prod"]);
});

Deno.test("a fault that the change may fix, or of a machine whose turn is later, stops nothing", () => {
  const phaseOf = (resources: Resources, code: string) =>
    derive(resources, { problems: [obstacle(code, "w1")] }).operation?.phase;
  const queued = patching({ w1: Phase.QUEUED });
  deepStrictEqual(
    ["MachineUnhealthy", "HealthGateFailed", "SecretNotFound"].map((code) => phaseOf(queued, code)),
    ["progressing", "progressing", "blocked"],
  );
  strictEqual(phaseOf(TESTING, "MachineDisconnected"), "progressing");
});

Deno.test("an upgrade that waits for a drained machine is blocked, and offers the uncordon", async () => {
  const upgrade = { standing: UpgradeState.UPGRADING, step: UpgradeStep.DRAIN };
  const remedies = [
    manualRemedy("Power w1 on.", "powerOn", NO_LOSS),
    commandRemedy("Let w1 run pods again.", ["machine", "uncordon", "w1"], NO_LOSS),
  ].map((remedy) => create(RemedySchema, remedy));
  const { operation, machines, listActions } = derive(
    [
      ...["cp1", "w1"].flatMap((id) => machineOf(id, "ready")),
      ...recordsOf({ spec: { change: { kind: Kind.TALOS } }, machines: QUEUED }),
      resourceOf(TalosUpgradeStatus, "prod", { lastUpgradeVersion: "1.12.11" }),
      resourceOf(MachineUpgrade, "w1", { standing: UpgradeState.DUE }),
      resourceOf(MachineUpgrade, "cp1", upgrade),
      resourceOf(MachineDisruption, "cp1", { purpose: Purpose.UPGRADE, step: Step.QUEUED }),
    ],
    { problems: [{ ...obstacle("DrainUsesBudget", "cp1"), remedies }] },
  );
  deepStrictEqual([operation?.phase, operation?.needsPerson], ["blocked", true]);
  deepStrictEqual(machines, ["cp1 queued", "w1 queued"]);
  deepStrictEqual(await listActions(), ["machine uncordon w1", "rollout undo prod/talos"]);
});

Deno.test("a rolling reboot lists the machines that are back, and not those that were withdrawn", () => {
  const { operation, machines } = derive([
    ...["w1", "w2", "w3", "w4"].flatMap((id) => machineOf(id, "ready")),
    ...recordsOf({
      spec: { change: { kind: Kind.REBOOT }, cause: { author: "bob" } },
      machines: {
        w1: Phase.QUEUED,
        w2: Phase.APPLYING,
        w3: Phase.PASSED,
        w4: { isSuperseded: true },
      },
    }),
  ]);
  ok(operation);
  strictEqual(operation.headline, "Rebooting machines: 1 of 3 machines rebooted");
  deepStrictEqual(machines, ["w3 done", "w2 applying", "w1 queued"]);
  strictEqual(operation.changes[0]?.author, "bob");
});

Deno.test("a machine that only holds its slot is not said to have the change", () => {
  const { headlines } = derive([
    ...["w1", "w2", "w3"].flatMap((id) => machineOf(id, "ready")),
    ...recordsOf({
      spec: { change: { kind: Kind.REBOOT } },
      machines: { w1: Phase.DEGRADED, w2: Phase.PASSED, w3: Phase.APPLYING },
    }),
  ]);
  deepStrictEqual(headlines, [
    "The reboot has failed on host-w1; 1 other machine has the change, 1 may have it",
  ]);
});

Deno.test("a rebooted machine that fails keeps its rollout open, but does not open an ended one", () => {
  const headlinesOf = (end: object) =>
    derive([
      ...["w1", "w2"].flatMap((id) => machineOf(id, "ready")),
      ...recordsOf({
        spec: { change: { kind: Kind.REBOOT }, ...end },
        machines: { w1: Phase.DEGRADED, w2: Phase.PASSED },
      }),
    ]).headlines;
  deepStrictEqual(headlinesOf({}), [
    "The reboot has failed on host-w1; 1 other machine has the change",
  ]);
  deepStrictEqual(headlinesOf({ ended: at(3_000) }), []);
});

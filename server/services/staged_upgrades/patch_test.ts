// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { EffectSchema, type PreviewReply } from "../../../proto/gen/batuta/preview_pb.ts";
import { RiskSchema, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret, secretId } from "../../../resources/config/config_secret.ts";
import {
  ClusterProbeStatus,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_MANAGED_BY_GITOPS,
  ANNOTATION_SECRETS,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { ClusterSite, SiteRevision } from "../../../resources/site/site.ts";
import { StagedStop, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { phaseWordOf, stateWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { START_MS, startFleet } from "./testing_fleet.ts";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { findHeldChange } from "../../../controllers/safety/config_risk/rollback_hold.ts";

const [OLD, NEW, FIX] = [100, 200, 201].map((pods) =>
  `machine: {kubelet: {extraConfig: {maxPods: ${pods}}}}`
) as [string, string, string];
const CHANGE = { patch: "pods", weight: 500 };
const AFFECTED = { complete: true, effects: [create(EffectSchema, { count: 1 })] };

async function startPatchFleet(
  forecast: (cluster: string) => Partial<PreviewReply> = () => AFFECTED,
) {
  const fleet = await startFleet(undefined, forecast);
  const { state } = fleet;
  const client = await fleet.clientOf("ops@example.com", "Operator");
  const statusOf = (name = "u") => peekResource(state, StagedUpgrade, name)?.spec;
  return {
    ...fleet,
    client,
    statusOf,
    start: (settings: object = {}, request: object = {}) =>
      client.create({
        ...{ name: "u", patchText: NEW, ...request },
        settings: { selector: "env", change: CHANGE, ...settings },
      }),
    /** Lets time pass, and returns the phase and each cluster with its state. */
    step: async (ms = 1_000, name = "u") => {
      await fleet.settle(ms);
      const spec = statusOf(name);
      ok(spec);
      const states = spec.clusters.map((each) => `${each.name} ${stateWordOf(each)}`);
      return `${phaseWordOf(spec)}: ${states.join(", ")}`;
    },
    patches: () =>
      [..."abc"].map((id) => peekResource(state, ConfigPatch, `500-pods-${id}`)?.spec.data),
    putPatch: (cluster: string, data: string, annotations = {}) =>
      putResource(state, ConfigPatch, {
        id: `500-pods-${cluster}`,
        labels: { [LABEL_CLUSTER]: cluster },
        annotations: { name: "pods", ...annotations },
        spec: { data },
      }),
  };
}

Deno.test("a patch is written at each cluster's turn, after the gate, the soak and the approval", async () => {
  await using fleet = await startPatchFleet();
  const settings = { soakSeconds: 600, approval: "after-canary", waves: ["60%"] };
  await fleet.start(settings);
  strictEqual(await fleet.step(), "running: a applying, b pending, c pending");
  strictEqual(await fleet.step(3_600_000), "running: a applying, b pending, c pending");
  await fleet.configure("a", "pending");
  strictEqual(await fleet.step(), "running: a applying, b pending, c pending");
  await fleet.configure("a");
  strictEqual(await fleet.step(), "running: a applied, b pending, c pending");
  await rejects(fleet.client.approve({ name: "u" }), /no wave waits for an approval/);
  strictEqual(fleet.statusOf()?.needsUser, false);
  await fleet.step(600_000);
  deepStrictEqual([fleet.statusOf()?.message, fleet.statusOf()?.needsUser], [
    "wave 2 needs an approval",
    true,
  ]);
  deepStrictEqual(fleet.patches(), [NEW, undefined, undefined]);

  const again = await fleet.start(settings, { name: "" });
  deepStrictEqual([again.isRepeated, again.upgrade?.name], [true, "u"]);
  await rejects(fleet.start({}, { name: "", patchText: FIX }), /belongs to staged upgrade "u"/);
  const reader = await fleet.clientOf("reader@example.com", "Reader");
  await rejects(reader.approve({ name: "u" }), /Operator/);
  const readable = [
    await reader.list({}),
    listResources(fleet.state, StagedUpgradeConfig)[0]?.spec,
  ];
  doesNotMatch(JSON.stringify(readable), /maxPods/);

  await (await fleet.clientOf("lead@example.com", "Operator")).approve({ name: "u" });
  strictEqual(await fleet.step(), "running: a applied, b applying, c pending");
  strictEqual(fleet.statusOf()?.account, "ops@example.com");
  await fleet.configure("b");
  await fleet.step();
  strictEqual(await fleet.step(600_000), "running: a applied, b applied, c applying");
  await fleet.configure("c");
  strictEqual(await fleet.step(), "completed: a applied, b applied, c applied");
  deepStrictEqual((await fleet.start({}, { name: "" })).upgrade?.spec?.waves, []);
});

Deno.test("the slower of two users who release a wave does not release the next one", async () => {
  await using fleet = await startPatchFleet();
  await fleet.start({ soakSeconds: 600, approval: "each-wave", waves: ["60%"] });
  for (const [cluster, wave] of [["a", 2], ["b", 3]] as const) {
    await fleet.step();
    await fleet.configure(cluster);
    await fleet.step();
    await rejects(fleet.client.endSoak({ name: "u", wave: wave - 1 }), /is not the next one/);
    await fleet.client.endSoak({ name: "u", wave });
    await fleet.step();
    await rejects(fleet.client.approve({ name: "u", wave: wave - 1 }), /is not the next one/);
    await fleet.client.approve({ name: "u", wave });
  }
  strictEqual(await fleet.step(), "running: a applied, b applied, c applying");
});

Deno.test("a late rollback in the canary stops the next cluster halfway, and a revert undoes both", async () => {
  await using fleet = await startPatchFleet();
  const { state } = fleet;
  await fleet.putPatch("a", OLD);
  await fleet.start();
  await fleet.step();
  await fleet.configure("a");
  await fleet.step();
  await fleet.configure("b", "pending");
  await fleet.step();
  await fleet.rollBack("a");
  strictEqual(await fleet.step(), "failed: a failed, b applying, c pending");
  strictEqual(
    fleet.statusOf()?.message,
    "stopped by a: a-1 was rolled back: kubelet keeps exiting",
  );
  const holdOf = (cluster: string, spec: object) => {
    const found = peekResource(state, ClusterMachineConfigStatus, "b-1");
    ok(found);
    const status = {
      ...found,
      spec: {
        ...found.spec,
        clusterMachineConfigSha256: "1",
        gate: 0,
        lastChange: undefined,
        ...spec,
      },
    };
    const holds = peekHolds(state, cluster);
    return findHeldChange(found.metadata, undefined, {
      holds,
      status,
      rollbacks: [],
      applied: undefined,
      desired: undefined,
    })?.code;
  };
  strictEqual(holdOf("b", {}), "StagedChangeStopped");
  for (const exempt of [{ gate: GateState.PENDING }, { clusterMachineConfigSha256: "" }]) {
    strictEqual(holdOf("b", exempt), undefined);
  }
  strictEqual(holdOf("a", {}), undefined);
  const resumed = await fleet.client.resume({ name: "u" });
  strictEqual(resumed.spec && phaseWordOf(resumed.spec), "failed");
  deepStrictEqual(fleet.patches(), [NEW, NEW, undefined]);

  await fleet.client.create({ name: "r", settings: { change: { reverts: "u" } } });
  strictEqual(await fleet.step(1_000, "r"), "running: a applying, b applying, c skipped");
  deepStrictEqual(fleet.patches(), [OLD, undefined, undefined]);
  deepStrictEqual(listResources(state, StagedStop), []);
  match(await fleet.step(), /^aborted/);
  await fleet.rollBack("a", false);
  for (const id of "ab") await fleet.configure(id);
  strictEqual(await fleet.step(1_000, "r"), "completed: a applied, b applied, c skipped");
});

Deno.test("a finished patch is reverted in stages, except where it was edited", async () => {
  await using fleet = await startPatchFleet();
  await fleet.start({ canary: "c" });
  for (const id of "cab") {
    await fleet.step();
    await fleet.configure(id);
  }
  match(await fleet.step(), /^completed/);
  await fleet.putPatch("b", FIX);
  await fleet.settle(1_000);
  await fleet.client.create({ name: "r", settings: { change: { reverts: "u" } } });
  strictEqual(await fleet.step(1_000, "r"), "running: c applying, a pending, b skipped");
  deepStrictEqual(fleet.patches(), [NEW, FIX, undefined]);
});

Deno.test("a patch that has failed without a rollback gets no second canary, and its fix goes there first", async () => {
  await using fleet = await startPatchFleet();
  await fleet.start({ canary: "b" });
  await fleet.step();
  const detected = { seconds: BigInt(START_MS / 1000 + 1) };
  await putResource(fleet.state, HealthGateFailure, {
    id: "b-1",
    labels: { [LABEL_CLUSTER]: "b" },
    spec: { summary: "it is not ready", detected },
  });
  strictEqual(await fleet.step(), "failed: b failed, a pending, c pending");
  await fleet.client.abort({ name: "u" });
  await rejects(
    fleet.start({}, { name: "v" }),
    /cluster "b": it has the change already, and b-1 has failed/,
  );
  await fleet.start({}, { name: "v", patchText: FIX });
  strictEqual(await fleet.step(1_000, "v"), "running: b applying, a pending, c pending");
  deepStrictEqual(fleet.patches(), [undefined, FIX, undefined]);
});

Deno.test("a cluster that the patch does not change is no canary", async () => {
  await using fleet = await startPatchFleet((id) => id === "a" ? { complete: true } : AFFECTED);
  await rejects(fleet.start({ canary: "a" }), /affects no machine of the canary "a"/);
  await fleet.start({ concurrency: 5, soakSeconds: 60 });
  strictEqual(await fleet.step(), "running: b applying, a pending, c pending");
  // The prediction was wrong.
  await fleet.configure("b", "unchanged");
  strictEqual(await fleet.step(), "running: b unchanged, a applying, c pending");
  await fleet.configure("a", "unchanged");
  strictEqual(await fleet.step(), "running: b unchanged, a unchanged, c applying");
  deepStrictEqual(fleet.statusOf()?.clusters.map(({ wave }) => wave), [0, 0, 0]);
});

Deno.test("a risk that the start did not show holds its cluster, even as a warning", async () => {
  const riskOf = (cluster: string, verdict: RiskVerdict) =>
    create(RiskSchema, {
      id: `${cluster}-0123456789`,
      cluster,
      message: "a disk is lost",
      verdict,
    });
  const risks = new Map([["a", riskOf("a", RiskVerdict.UNACKNOWLEDGED)], [
    "b",
    riskOf("b", RiskVerdict.WARNING),
  ]]);
  await using fleet = await startPatchFleet((id) => ({
    ...AFFECTED,
    risks: [risks.get(id) ?? []].flat(),
  }));
  await fleet.start({}, { acceptRisks: ["a-0123456789"] });
  risks.set("c", riskOf("c", RiskVerdict.WARNING));
  for (const id of "ab") {
    await fleet.step();
    await fleet.configure(id);
  }
  await fleet.step();
  await fleet.step(60_000);
  deepStrictEqual(fleet.patches(), [NEW, NEW, undefined]);
  deepStrictEqual(
    listResources(fleet.state, RiskAcknowledgement).map(({ metadata }) => metadata.id),
    ["a-0123456789"],
  );
  match(
    fleet.statusOf()?.message ?? "",
    /c: a risk needs "batuta ctl rollout approve c-0123456789"/,
  );
  strictEqual(fleet.statusOf()?.needsUser, true);
  risks.set("c", riskOf("c", RiskVerdict.ACKNOWLEDGED));
  await fleet.step(60_000);
  deepStrictEqual(fleet.patches(), [NEW, NEW, NEW]);
});

Deno.test("an untested change waits for a user, in the cluster or before the next wave", async () => {
  await using fleet = await startPatchFleet();
  const { state } = fleet;
  await fleet.start();
  await fleet.step();
  const probes = [{ kind: "container", baseline: Result.FAILED, result: Result.UNKNOWN }];
  await putResource(state, ConfigVerification, {
    id: "a-1",
    labels: { [LABEL_CLUSTER]: "a" },
    spec: { changeId: "x", probes },
  });
  const risk = {
    id: "a-0123456789",
    message: "no pod could test it",
    count: 1,
    verdict: RiskVerdict.UNACKNOWLEDGED,
  };
  await putResource(state, ClusterRiskStatus, { id: "a", spec: { risks: [risk] } });
  await fleet.configure("a", "pending");
  await fleet.step();
  deepStrictEqual([fleet.statusOf()?.code, fleet.statusOf()?.needsUser], [
    "ClusterNeedsDecision",
    true,
  ]);
  await removeResource(state, ConfigVerification, "a-1");
  await putResource(state, ClusterProbeStatus, {
    id: "a",
    spec: { untested: [{ machine: "a-1" }] },
  });
  await fleet.configure("a");
  strictEqual(await fleet.step(), "running: a applied, b pending, c pending");
  match(
    fleet.statusOf()?.message ?? "",
    /needs an approval, because no probe pod could test the change in a/,
  );
});

Deno.test("a paused cluster holds its wave, a deleted one is left out, and an edit is not overwritten", async () => {
  await using fleet = await startPatchFleet();
  const { state } = fleet;
  await fleet.start();
  await putResource(state, ClusterMaintenance, { id: "b", spec: { pause: {} } });
  await removeResource(state, Cluster, "c");
  await fleet.step();
  await fleet.configure("a");
  strictEqual(await fleet.step(), "running: a applied, b pending, c skipped");
  strictEqual(fleet.statusOf()?.needsUser, true);
  await fleet.putPatch("b", OLD);
  await removeResource(state, ClusterMaintenance, "b");
  strictEqual(await fleet.step(), "failed: a applied, b failed, c skipped");
  deepStrictEqual(fleet.patches(), [NEW, OLD, undefined]);
});

Deno.test("a cluster from git gets the patch, unless git manages that patch", async () => {
  await using fleet = await startPatchFleet();
  const managed = { [ANNOTATION_MANAGED_BY_GITOPS]: "terraform" };
  for (const id of "ab") await fleet.declare(id, managed);
  await fleet.putPatch("a", OLD, managed);
  await fleet.start();
  strictEqual(await fleet.step(), "running: b applying, c pending, a skipped");
  deepStrictEqual(fleet.patches(), [OLD, NEW, undefined]);
});

Deno.test("a patch for a set refers to each cluster's own secret", async () => {
  await using fleet = await startPatchFleet();
  const { state } = fleet;
  const labels = { [LABEL_CLUSTER]: "b" };
  await putResource(state, MachineSet, { id: "b-workers", labels, spec: {} });
  const start = () =>
    fleet.start({ change: { ...CHANGE, set: "workers" } }, {
      patchText: "machine: {env: {KEY: $(secret:key)}}",
    });
  const typo = { change: { ...CHANGE, set: "worker" } };
  await rejects(fleet.start(typo), /no selected cluster has a machine set "worker"/);
  await rejects(start(), /for cluster "b": .*batuta ctl secret set b key/);
  await putResource(state, ConfigSecret, {
    id: secretId("b", "key"),
    labels,
    spec: { value: "v" },
  });
  await start();
  strictEqual(await fleet.step(), "running: b applying, a skipped, c skipped");
  const { metadata } = peekResource(state, ConfigPatch, "500-pods-b-workers") ?? {};
  deepStrictEqual(
    [metadata?.labels[LABEL_MACHINE_SET], metadata?.annotations[ANNOTATION_SECRETS]],
    ["b-workers", "key"],
  );
});

Deno.test("a site revision goes in stages, and invalid requests are refused", async () => {
  await using fleet = await startPatchFleet();
  const site = (siteRevision: string) =>
    fleet.start({ change: { siteRevision } }, { patchText: "" });
  await rejects(site("2"), /for cluster "a": .*spec.revision/);
  await rejects(fleet.start({ maxFailures: 1 }), /the first failure stops a change/);
  await rejects(fleet.start({ approval: "often" }), /"after-canary" or "each-wave"/);
  await rejects(fleet.start({}, { patchText: "machine: {type: worker}" }), /for cluster "a"/);
  await rejects(fleet.start({ change: { gitSource: "x" } }), /only a git source/);
  await putResource(fleet.state, SiteRevision, { id: "2", spec: {} });
  await site("2");
  strictEqual(await fleet.step(), "running: a applying, b pending, c pending");
  deepStrictEqual(
    listResources(fleet.state, ClusterSite).map((
      { metadata, spec },
    ) => [metadata.id, spec.revision]),
    [["a", "2"]],
  );
});

Deno.test("the name of a patch finds its only staged upgrade", async () => {
  await using fleet = await startPatchFleet();
  await fleet.start({ selector: "", clusters: ["a"] });
  strictEqual((await fleet.client.list({ name: "pods" })).upgrades[0]?.name, "u");
  await fleet.start({ selector: "", clusters: ["b"] }, { name: "v" });
  await rejects(fleet.client.abort({ name: "pods" }), /name one of [uv], [uv]$/);
});

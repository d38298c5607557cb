// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatusSpec_Phase as RecoveryPhase } from "../../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { JoinReason } from "../../../resources/reasons/join.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { MachineProblems, MachineVarUsage } from "../../../resources/machine/machine_problems.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { Cause } from "./explanation.ts";
import { linkSymptoms } from "./symptoms.ts";
import { renderExplanation } from "./render.ts";
import { idOf, NOW_MS, StagedCluster } from "./testing_cluster.ts";
import { EtcdBackupStoreStatus, STORE_STATUS_ID } from "../../../resources/backup/backup_store.ts";
import { about } from "../../../lib/base/reason.ts";

const [CP2, CP3, WORKER] = [idOf("cp-2"), idOf("cp-3"), idOf("worker-1")];
const NO_QUORUM = { "cp-1": "unhealthy", "cp-2": "disconnected", "cp-3": "disconnected" } as const;
const PATCH = { kind: Kind.PATCH, subject: "tuning", revision: "1" };

/** Each cause with its remedies. */
async function adviceOf(cluster: StagedCluster): Promise<string[][]> {
  return onlyCauses(await cluster.explain()).map(({ code, remedies }) => [
    code,
    ...remedies.map(({ args, action }) => args.join(" ") || action),
  ]);
}

function withQueuedPatch(cluster: StagedCluster): StagedCluster {
  return cluster.put(MachineRolloutStatus, idOf("worker-2"), {
    spec: { rollouts: [{ change: PATCH }] },
  });
}

function withFailedPatch(manager = ""): StagedCluster {
  return new StagedCluster({ "worker-1": "unhealthy" })
    .put(Rollout, "prod-a1", { spec: { id: "a1", change: PATCH, cause: { manager } } })
    .put(Rollout, "prod-b2", { spec: { id: "b2", change: { ...PATCH, subject: "harmless" } } })
    .put(MachineRolloutStatus, WORKER, {
      spec: { rollouts: [{ change: PATCH, phase: Phase.FAILED }] },
    })
    .wait(RolloutReason.HealthGateFailed("a change", ""), "worker-1")
    .wait(RolloutReason.ChangeFailedOnCanary("kubelet", WORKER, "it exits"), "worker-2");
}

Deno.test("a lost quorum is one cause, and no advice touches the survivor", async () => {
  const cluster = new StagedCluster(NO_QUORUM)
    .put(EtcdBackupStatus, "prod", { spec: { lastBackupTime: timestampFromMs(1_000) } })
    .wait(storedReason("TargetStillUnreachable", "dial [fdae::1]:6443"), undefined, "failing");
  deepStrictEqual(await adviceOf(cluster), [[
    "EtcdQuorumLost",
    "powerOn",
    `cluster recover prod --without ${CP2},${CP3}`,
    `backup restore prod latest --without ${CP2},${CP3}`,
  ]]);
  const problems = await cluster.explain();
  const text = renderExplanation(problems, NOW_MS, []);
  match(text, /^Action required: etcd has lost its quorum: 2 of 3 .* down \(cp-2, cp-3\)\n/);
  match(text, /Symptoms: +cp-1: services: etcd not healthy.*\n +cp-2, cp-3: .*not connected/);
  doesNotMatch(text, /fdae/);
  for (const { nextStep } of problems) doesNotMatch(nextStep, /replace/);
  // Scripts still find the codes of the symptoms.
  strictEqual(
    problems.find(({ code }) => code === "MachineDisconnected")?.causedBy,
    "EtcdQuorumLost",
  );
});

Deno.test("the advice to recover names a missing backup location", async () => {
  for (const [configurationName, isNamed] of [["disabled", true], ["local", false]] as const) {
    const cluster = new StagedCluster(NO_QUORUM).put(EtcdBackupStoreStatus, STORE_STATUS_ID, {
      spec: { configurationName },
    });
    const text = renderExplanation(await cluster.explain(), NOW_MS, []);
    strictEqual(text.includes("etcdBackup.folder"), isNamed);
  }
});

Deno.test("control planes that only the server cannot reach are no lost quorum, and stay", async () => {
  for (const first of ["ready", "disconnected"] as const) {
    const cluster = new StagedCluster({ ...NO_QUORUM, "cp-1": first });
    deepStrictEqual(await adviceOf(cluster), [["MachineDisconnected", "powerOn"]]);
  }
});

Deno.test("machines that are off prove a lost quorum, and a reboot does not", async () => {
  const [off] = await new StagedCluster({ "cp-2": "off", "cp-3": "off" }).explain();
  match(off?.reason ?? "", /2 of 3 control planes are off/);
  const advice = await adviceOf(new StagedCluster({ ...NO_QUORUM, "cp-3": "rebooting" }));
  doesNotMatch(advice.join(), /EtcdQuorumLost|replace|recover/);
});

Deno.test("one of two etcd members may reboot, unless a third control plane is to join", async () => {
  const withoutThird = (condition: "ready" | "disconnected", isRemoved: boolean): StagedCluster =>
    new StagedCluster({ "cp-1": condition, "cp-2": "withoutKubelet" })
      .put(ClusterMachineStatus, CP3, {
        labels: { [LABEL_CONTROL_PLANE_ROLE]: "" },
        spec: { isRemoved },
      });
  const [problem] = await withoutThird("ready", true).explain();
  const [reboot] = problem?.remedies ?? [];
  deepStrictEqual(reboot?.args, ["machine", "reboot", CP2, "--force"]);
  match(reboot.loses, /etcd and the Kubernetes API may be down/);
  for (const cluster of [withoutThird("ready", false), withoutThird("disconnected", true)]) {
    doesNotMatch((await adviceOf(cluster)).join(), /reboot|powerCycle/);
  }
});

Deno.test("a worker that is off is no symptom of a lost quorum", async () => {
  const advice = await adviceOf(new StagedCluster({ ...NO_QUORUM, "worker-1": "disconnected" }));
  deepStrictEqual(advice.map(([code]) => code), ["EtcdQuorumLost", "MachineDisconnected"]);
});

Deno.test("during a recovery, powering on a control plane that it leaves out loses /var", async () => {
  const [problem] = await new StagedCluster({ "cp-2": "off", "cp-3": "off" })
    .put(EtcdRecoveryStatus, "prod", { spec: { phase: RecoveryPhase.SAVING, without: [CP2, CP3] } })
    .explain();
  const powerOn = problem?.remedies.find(({ action }) => action === "powerOn");
  match(powerOn?.loses ?? "", /^\/var on cp-2, cp-3/);
});

Deno.test("after a recovery, the advice is to complete the control plane", async () => {
  const cluster = new StagedCluster({ "cp-2": "off", "cp-3": "off" })
    .put(EtcdRecoveryStatus, "prod", { spec: { stale: [CP2, CP3] } })
    .wait(about(BackupReason.EtcdRestoredWithoutMachines(`${CP2}, ${CP3}`), [CP2, CP3]));
  deepStrictEqual(await adviceOf(cluster), [[
    "EtcdRestoredWithoutMachines",
    "powerOn",
    `machine replace ${CP2} --release`,
    `machine replace ${CP3} --release`,
  ]]);
  const [problem] = await cluster.explain();
  ok(problem?.isOutage);
  match(problem.remedies[0]?.loses ?? "", /^\/var on cp-2, cp-3/);
});

Deno.test("a dead worker is the cause of the rollout that waits for it", async () => {
  const cluster = withQueuedPatch(new StagedCluster({ "worker-1": "disconnected" }))
    .wait(DisruptionReason.DisruptionBudgetExhausted([WORKER]), "worker-2");
  deepStrictEqual(await adviceOf(cluster), [
    [
      "MachineDisconnected",
      "powerOn",
      `rollout skip ${WORKER}`,
      `machine replace ${WORKER} --release`,
    ],
  ]);
});

Deno.test("a worker that does not return from its reboot can be skipped at once", async () => {
  deepStrictEqual(await adviceOf(withQueuedPatch(new StagedCluster({ "worker-1": "rebooting" }))), [
    ["MachineRebooting", "powerOn", `rollout skip ${WORKER}`],
  ]);
});

Deno.test("the first remedy of a failed patch undoes its stored rollout, in git if it is from there", async () => {
  const later = [`machine reboot ${WORKER} --force`, "powerCycle", `machine replace ${WORKER}`];
  deepStrictEqual(await adviceOf(withFailedPatch()), [[
    "HealthGateFailed",
    "rollout undo prod/a1",
    ...later,
  ]]);
  deepStrictEqual(await adviceOf(withFailedPatch("git source fleet")), [[
    "HealthGateFailed",
    "revertCommit",
    ...later,
  ]]);
});

Deno.test("a suspected upgrade of a cluster in git is reverted there", async () => {
  const change = { kind: Kind.TALOS, revision: "1.13.10" };
  const remediesWith = async (annotations: Record<string, string>): Promise<string[]> => {
    const cluster = new StagedCluster()
      .put(Cluster, "prod", { annotations, spec: {} })
      .put(Rollout, "prod-a1", { spec: { id: "a1", change } })
      .put(MachineRolloutStatus, WORKER, {
        spec: { rollouts: [{ change, previousRevision: "1.13.0", phase: Phase.PASSED }] },
      })
      .wait(
        RolloutReason.UpgradeSuspected(WORKER, "the upgrade", "web fails"),
        undefined,
        "waiting",
        [
          refOf(Rollout, "prod-a1"),
        ],
      );
    return (await adviceOf(cluster)).flat().slice(2);
  };
  deepStrictEqual(await remediesWith({}), ["cluster upgrade prod --talos 1.13.0"]);
  deepStrictEqual(await remediesWith({ [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" }), [
    "revertCommit",
  ]);
});

Deno.test("a locked cluster gets no command that its lock refuses", async () => {
  const annotations = { [ANNOTATION_CLUSTER_LOCKED]: "" };
  const cluster = withFailedPatch().put(Cluster, "prod", { annotations, spec: {} });
  deepStrictEqual(await adviceOf(cluster), [["HealthGateFailed", "cluster unlock prod"]]);
});

Deno.test("a cluster's explanation names the new mainboard of a disconnected member", async () => {
  const { code, message: reason } = JoinReason.MachineReturned(WORKER, "new", "10.0.0.9");
  const cluster = new StagedCluster({ "worker-1": "disconnected" })
    .put(JoinRefusal, WORKER, { spec: { code, reason } })
    .put(Link, WORKER, { spec: { claimants: [{ uuid: "new" }] } });
  deepStrictEqual(await adviceOf(cluster), [[
    "MachineReturned",
    `machine readmit ${WORKER} --as new`,
    "manual",
  ]]);
});

Deno.test("a cluster's wait that repeats that of a machine is no second cause", async () => {
  const cluster = new StagedCluster()
    .wait(DisruptionReason.HookFailed("the Job fails"), "worker-1")
    .wait(DisruptionReason.HookFailed(`${WORKER}: the Job fails`));
  deepStrictEqual(await adviceOf(cluster), [["HookFailed", "fixHook"]]);
});

Deno.test("the remedy that approves a risk names the data or the change that it loses", async () => {
  const losses = [
    ["InstallDiskHasData", /^disk: .*install disk/],
    ["VolumeLockout", /^disk: .*volume/],
    ["VolumeRemoved", /^disk: .*volume/],
    ["ManifestDataLoss", /^data: .*objects/],
    ["ConfigDrift", /^protection: .*outside this server/],
  ] as const;
  for (const [code, expected] of losses) {
    const risks = [{ id: "prod-1", code, verdict: RiskVerdict.UNACKNOWLEDGED }];
    const [problem] = await new StagedCluster().put(ClusterRiskStatus, "prod", { spec: { risks } })
      .wait(storedReason(code, "a risk"), "worker-1").explain();
    const approval = problem?.remedies.at(-1);
    match(`${approval?.loss}: ${approval?.loses}`, expected);
  }
});

Deno.test("a member in maintenance mode is booted from its disk before it is replaced", async () => {
  const cluster = new StagedCluster().wait(ConfigReason.ConfigLost(), "worker-1");
  deepStrictEqual(await adviceOf(cluster), [[
    "ConfigLost",
    "bootFromDisk",
    `machine replace ${WORKER}`,
  ]]);
});

Deno.test("drift is the cause of a failure only on its machine, and only if it came just before", () => {
  const causeOf = (id: string, sinceMs: number): string | undefined => {
    const common = { general: "", cluster: "prod", path: [] };
    const drift = { reason: RiskReason.ConfigDrift(""), ref: refOf(Link, WORKER), sinceMs: 1e6 };
    const failure = { reason: RolloutReason.HealthGateFailed("", ""), ref: refOf(Link, id) };
    const [linked] = linkSymptoms<Cause>([{ ...common, ...failure, sinceMs }, {
      ...common,
      ...drift,
    }]);
    return linked?.causedBy?.reason.code;
  };
  deepStrictEqual(
    [causeOf(WORKER, 1.1e6), causeOf(CP2, 1.1e6), causeOf(WORKER, 0.5e6), causeOf(WORKER, 9e6)],
    ["ConfigDrift", undefined, undefined, undefined],
  );
});

Deno.test("a restart says when it may stop etcd", async () => {
  const lossOf = async (cluster: StagedCluster, name: "cp-1" | "worker-1"): Promise<string> => {
    const reason = LastingReason.EtcdPeerAddressChanged("10.0.0.1", "10.9.0.1");
    const problems = await cluster.wait(reason, name).explain();
    return problems.find(({ code }) => code === reason.code)?.remedies[0]?.loses ?? "";
  };
  const degraded = () => new StagedCluster({ "cp-2": "disconnected" });
  match(await lossOf(degraded(), "cp-1"), /pods on cp-1.*the Kubernetes API may be down/);
  match(await lossOf(degraded(), "worker-1"), /without a drain$/);
  match(await lossOf(new StagedCluster(), "cp-1"), /without a drain$/);
});

Deno.test("a held patch is a symptom of its rollback, also on the machine that was rolled back", async () => {
  for (const waiting of ["worker-1", "worker-2"] as const) {
    const cluster = new StagedCluster({})
      .wait(RolloutReason.PatchRolledBack("kubelet keeps exiting", "", true, []), "worker-1")
      .wait(RolloutReason.PatchHeld(WORKER), waiting);
    deepStrictEqual((await cluster.explain()).map(({ code, causedBy }) => [code, causedBy]), [
      ["PatchRolledBack", ""],
      ["PatchHeld", "PatchRolledBack"],
    ]);
  }
});

Deno.test("a renumbered control plane gets its reboot command, and a recovery only without a quorum", async () => {
  const remediesOf = async (cluster: StagedCluster) => {
    const reason = LastingReason.EtcdPeerAddressChanged("10.0.0.2", "10.9.0.2");
    const problems = await cluster.wait(reason, "cp-2").explain();
    return problems.find(({ code }) => code === reason.code)?.remedies ?? [];
  };
  const all = { "cp-1": "unhealthy", "cp-2": "unhealthy", "cp-3": "unhealthy" } as const;
  const [restore, recover] = await remediesOf(new StagedCluster(all));
  match(restore?.description ?? "", new RegExp(`machine reboot ${CP2} --force --no-wait`));
  match(`${recover?.loss}: ${recover?.description}`, /^data: Only if .*cluster recover prod/);
  deepStrictEqual((await remediesOf(new StagedCluster({ "cp-2": "unhealthy" }))).length, 1);
});

Deno.test("two failing kubelets get the undo only of a recent patch that both have", async () => {
  const firstRemedy = async (hours: number, ...patched: ("worker-1" | "worker-2")[]) => {
    const cluster = new StagedCluster({
      "worker-1": "withoutKubelet",
      "worker-2": "withoutKubelet",
    })
      .put(Rollout, "prod-a1", { spec: { id: "a1", change: PATCH } });
    for (const id of [WORKER, idOf("worker-2")]) {
      const spec = { code: "MachineNotReady", message: "kubelet is down", component: "kubelet" };
      cluster.put(MachineDiagnosis, id, { spec });
    }
    // The failure has begun at time 0.
    const received = timestampFromMs(-hours * 3_600_000);
    const rollouts = [{ change: PATCH, phase: Phase.PASSED, received }];
    for (const name of patched) {
      cluster.put(MachineRolloutStatus, idOf(name), { spec: { rollouts } });
    }
    return (await cluster.explain())[0]?.remedies[0]?.command;
  };
  const log = `batuta ctl machine logs ${WORKER} kubelet`;
  strictEqual(await firstRemedy(1, "worker-1", "worker-2"), "batuta ctl rollout undo prod/a1");
  strictEqual(await firstRemedy(48, "worker-1", "worker-2"), log);
  strictEqual(await firstRemedy(-0.01, "worker-1", "worker-2"), log);
  strictEqual(await firstRemedy(1, "worker-1"), log);
});

Deno.test("a control plane that does not answer leads, and not the healthy one that waits for it", async () => {
  const [first, second] = await new StagedCluster()
    .wait(EtcdReason.EtcdQuorumAtRisk("etcd would lose its quorum"), "cp-1")
    .wait(MachineReason.TalosAPIUnreachable(), "cp-2")
    .explain();
  deepStrictEqual([first?.machineNames, second?.causedBy], [["cp-2"], "TalosAPIUnreachable"]);
});

Deno.test("a full /var explains a suspected change, and its talosctl command has a context", async () => {
  const { code } = LastingReason.VarFillingUp;
  const explainWith = (usedPercent: number) =>
    new StagedCluster()
      .put(MachineProblems, WORKER, {
        spec: { problems: [{ code, message: "full", isLasting: true }] },
      })
      .put(MachineVarUsage, WORKER, { spec: { usedPercent } })
      .wait(RolloutReason.UpgradeSuspected(WORKER, "the new extension", "web fails"))
      .explain();
  const [full, suspicion] = await explainWith(100);
  deepStrictEqual([full?.code, suspicion?.causedBy], [code, code]);
  match(full?.command ?? "", /^batuta ctl talosconfig prod &&\ntalosctl --nodes worker-1 /);
  deepStrictEqual((await explainWith(90)).map(({ causedBy }) => causedBy), ["", ""]);
});

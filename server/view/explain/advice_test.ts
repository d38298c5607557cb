// SPDX-License-Identifier: AGPL-3.0-or-later
// The advice for a problem fits its cause, and is given once.

import { deepStrictEqual } from "node:assert/strict";
import { about, type Reason } from "../../../lib/base/reason.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import type { Row } from "../fleet/row.ts";
import { groupProblems } from "./problems.ts";
import { idOf, StagedCluster } from "./testing_cluster.ts";

const [FIRST, SECOND] = [idOf("worker-1"), idOf("worker-2")];

Deno.test("the subjects of a reason choose its cause, whatever its message names", async () => {
  const blocked = OperationReason.KubernetesUpgradeBlocked(`waiting for ${SECOND}`);
  const causeOf = async (reason: Reason) =>
    (await new StagedCluster({ "worker-1": "off" }).wait(reason).explain())
      .find(({ code }) => code === reason.code)?.causedBy;
  deepStrictEqual(await causeOf(about(blocked, [FIRST])), "MachinePoweredOff");
  deepStrictEqual(await causeOf({ ...blocked, message: `waiting for ${FIRST}` }), "");
});

Deno.test("the drift of a machine gets no remedy that undoes that of another", async () => {
  const risks = [FIRST, SECOND].map((id, at) => (
    { id: `risk-${at}`, code: "ConfigDrift", verdict: RiskVerdict.UNACKNOWLEDGED, machines: [id] }
  ));
  const problems = await new StagedCluster({}).put(ClusterRiskStatus, "prod", { spec: { risks } })
    .wait(RiskReason.ConfigDrift("sysctls"), "worker-1")
    .wait(RiskReason.ConfigDrift("kubelet"), "worker-2").explain();
  deepStrictEqual(
    problems.map((
      { reason, remedies },
    ) => [reason, ...remedies.flatMap(({ args }) => args.slice(2))]).sort(),
    [["kubelet", "risk-1"], ["sysctls", "risk-0"]],
  );
});

Deno.test("one message for several machines names them all", async () => {
  const failed = (name: string) => RiskReason.NoMatchingAddress(`node "${name}" has no address`);
  const problems = await new StagedCluster({}).wait(failed("worker-1"), "worker-1")
    .wait(failed("worker-2"), "worker-2").explain();
  deepStrictEqual(problems.map(({ reason }) => reason), [
    'node "worker-1, worker-2" has no address',
  ]);
});

Deno.test("one message for many machines counts them all", () => {
  const failed = (name: string) => RiskReason.NoMatchingAddress(`no address on ${name}`);
  const causes = Array.from({ length: 50 }, (_, at) => ({
    reason: failed(`w${at}`),
    general: failed("<machine>").message,
    machine: { id: `m${at}`, name: `w${at}` } as Row,
    ref: refOf(MachineStatus, `m${at}`),
    path: [],
  }));
  deepStrictEqual(groupProblems(causes, 0).map(({ obstacle }) => obstacle.reason), [
    "no address on w0, w1, w2 and 47 more",
  ]);
});

Deno.test("a backup location that fails is one problem, with the backups under it", () => {
  const findings = [
    ["", BackupReason.BackupLocationUnavailable("wrong key")],
    ["", BackupReason.ServerBackupFailed("cannot write")],
    ["prod", BackupReason.BackupLocationUnavailable("cannot list")],
    ["prod", BackupReason.EtcdBackupFailed("cannot upload")],
  ] as const;
  const causesAmong = (from: number): string[] =>
    groupProblems(
      findings.slice(from).map(([cluster, reason]) => (
        { reason, general: reason.message, cluster, ref: refOf(Cluster, cluster), path: [] }
      )),
      0,
    ).flatMap(({ obstacle }) => obstacle.causedBy ? [] : obstacle.reason);
  deepStrictEqual([0, 2, 3].map(causesAmong), [["cannot use the backup location: wrong key"], [
    "cannot use the backup location: cannot list",
  ], ["cannot upload"]]);
});

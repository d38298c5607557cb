// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ANNOTATION_WAS_READY } from "../../../resources/labels.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";
import { ServerFault } from "../../../resources/system/server.ts";
import { idOf, StagedCluster } from "./testing_cluster.ts";

const NAMES = ["cp-1", "cp-2", "cp-3", "worker-1", "worker-2"] as const;
const ALL = NAMES.map(idOf);

type Conditions = NonNullable<ConstructorParameters<typeof StagedCluster>[0]>;

function lostCluster(others: Conditions = {}): StagedCluster {
  const silent = Object.fromEntries(NAMES.map((name) => [name, "disconnected"]));
  return new StagedCluster({ ...silent, ...others })
    .put(ClusterStatus, "prod", { annotations: { [ANNOTATION_WAS_READY]: "" }, spec: {} });
}

function withFault(cluster: StagedCluster, code: string, machines: string[] = []): StagedCluster {
  return cluster.put(ServerFault, code, { spec: { message: code, machines } });
}

async function causesOf(cluster: StagedCluster): Promise<string[]> {
  return onlyCauses(await cluster.explain()).map(({ code }) => code);
}

Deno.test("a lost cluster is one problem, which comes before a rolled-back patch", async () => {
  const cluster = lostCluster().wait(storedReason("PatchRolledBack", "rolled back"), "worker-1");
  const [lost, ...others] = onlyCauses(await cluster.explain());
  ok(lost?.needsPerson);
  match(lost.reason, /whole cluster; its workloads may still be running/);
  deepStrictEqual([lost.code, ...others.map(({ code }) => code)], [
    "ClusterUnreachable",
    "PatchRolledBack",
  ]);
  deepStrictEqual(lost.remedies.map(({ action }) => action), ["restoreNetwork", "powerOn"]);
});

Deno.test("a cluster is not lost while a machine answers, reboots or is known to be off", async () => {
  const [rebooting, off] = (["rebooting", "off"] as const).map((condition) => (
    { "cp-1": condition, "cp-2": condition, "cp-3": condition }
  ));
  for (const others of [{ "worker-2": "ready" } as const, rebooting, off]) {
    ok(!(await causesOf(lostCluster(others))).includes("ClusterUnreachable"));
  }
});

Deno.test("the most specific fault of the server is the only cause of its machines' silence", async () => {
  const cluster = withFault(lostCluster(), "SiteUnreachable", ALL);
  deepStrictEqual(await causesOf(cluster), ["SiteUnreachable"]);
  for (const code of ["ServerCertificateExpired", "WireGuardUnreachable"]) {
    const [first] = await withFault(cluster, code, ALL).explain();
    deepStrictEqual([first?.code, first?.clusters], [code, ["prod"]]);
    ok(first?.symptoms.some(({ machineNames }) => machineNames.length === 5));
    ok(first?.remedies.every(({ loss }) => loss === "none"));
    ok(!(await causesOf(cluster)).includes("SiteUnreachable"));
  }
});

Deno.test("a fault of the server hides no machine that it cannot explain", async () => {
  const cluster = new StagedCluster({ "worker-1": "disconnected" });
  withFault(withFault(cluster, "ServerClockSkew"), "WireGuardUnreachable", [idOf("worker-2")]);
  deepStrictEqual(await causesOf(cluster), ["MachineDisconnected"]);
});

Deno.test("a wrong clock explains unhealthy machines, and nobody is told to reboot them", async () => {
  const cluster = withFault(new StagedCluster({ "worker-1": "withoutKubelet" }), "ServerClockSkew");
  deepStrictEqual(await causesOf(cluster), ["ServerClockSkew"]);
  const remedies = (await cluster.explain()).flatMap(({ remedies }) => remedies);
  match(remedies[0]?.description ?? "", /^Correct the clock/);
  ok(remedies.every(({ loss }) => loss === "none"));
});

Deno.test("a wrong clock explains a CA rotation whose certificates a machine rejects", async () => {
  const cluster = withFault(new StagedCluster(), "ServerClockSkew")
    .wait(storedReason("CARotationInProgress", "does not accept the new CA yet"), "cp-1");
  deepStrictEqual(await causesOf(cluster), ["ServerClockSkew"]);
});

Deno.test("a machine that failed while the clock was ahead is still reported after its correction", async () => {
  const problems = await new StagedCluster({ "worker-1": "withoutKubelet" }).explain(86_400_000);
  deepStrictEqual(problems.map(({ code }) => code), ["MachineUnhealthy"]);
});

Deno.test("a Talos API that is silent is checked before any reboot, also without a quorum", async () => {
  const noQuorum = { "cp-1": "unhealthy", "cp-2": "disconnected" } as const;
  for (const [others, code] of [[{}, "MachineUnhealthy"], [noQuorum, "EtcdQuorumLost"]] as const) {
    const cluster = new StagedCluster({ ...others, "cp-3": "silent" });
    const [first] = await cluster.explain();
    const actions = first?.remedies.map(({ action }) => action).filter((one) => one !== "powerOn");
    deepStrictEqual([first?.code, actions?.slice(0, 2)], [code, ["restoreNetwork", "powerCycle"]]);
  }
});

Deno.test("control planes that the server is changing may have rebooted unannounced", async () => {
  const slots = ALL.map((machine) => ({ machine }));
  const cluster = lostCluster().put(MachineSetSlots, "", { spec: { slots } });
  deepStrictEqual(await causesOf(cluster), ["MachineDisconnected"]);
});

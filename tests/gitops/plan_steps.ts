// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests `batuta ctl diff` and `batuta ctl apply`, and the plans behind them. @module */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { applyChanges, planChanges } from "../../cli/ctl/plan/change_set.ts";
import type { PlanSummary } from "../../cli/ctl/plan/summary.ts";
import {
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { MachineJoinConfig } from "../../resources/link/join_config.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { managerNameOf } from "../../resources/git_sources/managed.ts";
import { put } from "../../server/changes/testing.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import type { Site } from "./site.ts";

function document(id: string, data: string, cluster = CLUSTER): string {
  const metadata = { type: ConfigPatch.type, id, labels: { [LABEL_CLUSTER]: cluster } };
  return `---\n${JSON.stringify({ metadata, spec: { data } })}\n`;
}

/** The patches of a new cluster are checked before the cluster exists. */
export async function planCreation(site: Site): Promise<void> {
  const { admin: { channel }, server: { state }, plane, worker } = site;
  await site.until("both can be configured", () => state.snapshot(MachineJoinConfig).length === 2);
  const labels = { [LABEL_CLUSTER]: "new", [LABEL_CONTROL_PLANE_ROLE]: "" };
  const problemsWith = async (name: string) => {
    const data = `cluster: {network: {cni: {name: ${name}}}}`;
    const { preview } = await planChanges(channel, [
      put(Cluster, "new", { spec: { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" } }),
      put(ConfigPatch, "cni", { labels, spec: { data } }),
      put(MachineSet, "new-control-planes", { labels, spec: {} }),
      ...[plane, worker].map(({ uuid }) =>
        put(MachineSetNode, uuid, {
          labels: { ...labels, [LABEL_MACHINE_SET]: "new-control-planes" },
          spec: {},
        })
      ),
    ]);
    return preview?.problems.map(({ text }) => text).join("\n") ?? "no preview";
  };
  strictEqual(await problemsWith("none"), "");
  match(await problemsWith("cilium"), /^2 machines would get no configuration.*patch "cni"\)$/);
}

/** A plan shows diffs, reboots and host names, and changes nothing. */
export async function planChange({ ctl, server: { state }, worker }: Site): Promise<void> {
  const hostname = peekResource(state, MachineStatus, worker.uuid)?.spec.network?.hostname;
  const rebooting = document("env", "machine: {env: {A: b}}");
  const diff = await ctl("diff -f - -o json", rebooting);
  strictEqual(diff.code, 1, diff.errors);
  const plan: PlanSummary = JSON.parse(diff.out);
  deepStrictEqual(plan.configurations.map(({ machineCount }) => machineCount), [2]);
  ok(plan.configurations[0]?.machines.some((machine) => machine.hostname === hostname));
  match(plan.configurations[0]?.diff ?? "", /^\+ +A: b$/m);
  ok(plan.warnings.some(({ message }) => message.startsWith("etcd has")));

  const dryRun = await ctl("apply --dry-run -f -", rebooting);
  deepStrictEqual([dryRun.code, dryRun.out], [0, `${ConfigPatch.type}/env created (dry run)\n`]);
  match(dryRun.errors, new RegExp(`1 machine of ${CLUSTER}-workers\\. \\(${hostname}\\)`));
  strictEqual(peekResource(state, ConfigPatch, "env"), undefined);
}

/** A file with a patch that breaks the configuration is refused as a whole, unless it is forced. */
export async function refuseBadPatch(site: Site): Promise<void> {
  const { ctl, server: { state }, plane } = site;
  const typo = document("typo", "machine: {env: {A: b}}", "prdo");
  const files = typo + document("cni", "cluster: {network: {cni: {name: cilium}}}");
  for (const [command, code] of [["diff", 2], ["apply --dry-run", 1], ["apply", 1]] as const) {
    const run = await ctl(`${command} -f -`, files);
    strictEqual(run.code, code, run.errors);
    match(run.out + run.errors, /would get no configuration.*config patch "cni"/);
  }
  strictEqual(peekResource(state, ConfigPatch, "typo"), undefined);

  const forced = await ctl("apply --force -f -", files);
  strictEqual(forced.out, `${ConfigPatch.type}/typo created\n${ConfigPatch.type}/cni created\n`);
  match(forced.errors, /"typo" selects no machine: cluster "prdo" does not exist/);
  deepStrictEqual(await ctl("diff -f -", files), { code: 0, out: "", errors: "" });
  const errorOf = () => peekResource(state, ClusterMachineConfig, plane.uuid)?.spec.generationError;
  await site.until("the patch is reported", errorOf);
  for (const id of ["typo", "cni"]) await removeResource(state, ConfigPatch, id);
  await site.until("the error is gone", () => !errorOf());

  // A forced plan is also written only as it was reviewed.
  const spec = { data: "cluster: {network: {cni: {name: cilium}}}" };
  const changes = [put(ConfigPatch, "cni", { spec, labels: { [LABEL_CLUSTER]: CLUSTER } })];
  const { fingerprint } = await planChanges(site.admin.channel, changes);
  for (const options of [{ fingerprint }, { force: true, fingerprint: "other" }]) {
    await rejects(applyChanges(site.admin.channel, changes, options), /nothing was changed/);
  }
  await applyChanges(site.admin.channel, changes, { force: true, fingerprint });
  await site.until("the patch is reported again", errorOf);
  await removeResource(state, ConfigPatch, "cni");
  await site.until("the error is gone again", () => !errorOf());
}

/** `cluster upgrade` leaves a cluster to its git source, unless that is suspended. */
export async function refuseUpgradeOfManaged({ ctl, server: { state } }: Site): Promise<void> {
  const annotate = async (annotations: Readonly<Record<string, string>>): Promise<void> => {
    const cluster = peekResource(state, Cluster, CLUSTER);
    ok(cluster);
    await replaceResource(state, Cluster, cluster, { spec: cluster.spec, annotations });
  };
  const errorsWith = async (suspended: boolean): Promise<string> => {
    await putResource(state, GitSource, { id: "fleet", spec: { suspended } });
    return (await ctl(`cluster upgrade ${CLUSTER} --talos 9.9.9`)).errors;
  };
  const before = peekResource(state, Cluster, CLUSTER)?.metadata.annotations ?? {};
  await annotate({ ...before, [ANNOTATION_MANAGED_BY_GITOPS]: managerNameOf("fleet") });
  match(await errorsWith(false), /"fleet" manages it.*"batuta ctl rollout pause source\/fleet"/);
  match(await errorsWith(true), /spec\.talosVersion/);
  await annotate(before);
  await removeResource(state, GitSource, "fleet");
}

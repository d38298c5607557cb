// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A cluster whose Talos is newer than the server gets a document that the server does not know.

import { doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { startPipeline } from "./site.ts";

const TALOS = "1.14.99";
const labels = { [LABEL_CLUSTER]: CLUSTER };

function documentWith(fields: string): string {
  return `apiVersion: v1alpha1\nkind: LabExampleConfig\nname: a\n${fields}\n`;
}

Deno.test("an unknown document reaches the machines after an Admin's acknowledgement, and is never shown", async () => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersions = [{ version: TALOS, kubernetes: ["1.34.1"] }];
  const site = await startPipeline(cleanup, { talosVersions }, { talosVersion: `v${TALOS}` });
  const { server: { state }, plane, worker, until } = site;
  await createCluster(site.admin.state, [plane.uuid], [worker.uuid], undefined, TALOS);
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  await site.settle();
  const ctl = async (args: string, input?: string): Promise<string> => {
    const { out, errors } = await site.ctl(args, input);
    doesNotMatch(out + errors, /hush/, args);
    return out + errors;
  };
  const store = (data: string) =>
    putResource(state, ConfigPatch, { id: "newer", labels, spec: { data } });
  const heldRisk = async (): Promise<string> => {
    const find = () => peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks[0];
    await until("both machines are held", () => find()?.count === 2);
    equal(find()?.code, "UnknownConfigDocument");
    return find()?.id ?? "";
  };
  const statuses = () => listResources(state, ClusterMachineConfigStatus).map(({ spec }) => spec);
  const plan = (fields: string) =>
    ctl(`patch create newer --cluster ${CLUSTER} --file - --dry-run`, documentWith(fields));

  match(await plan("typo: hush-1"), /refuses the configuration.*unknown keys/s);
  const planned = await plan("settings: {word: hush-2}");
  match(planned, /2 machines, no reboot.*Tests the change of LabExampleConfig/s);
  await store(documentWith("settings: {word: hush-2}"));
  const id = await heldRisk();
  ok(planned.includes(id), planned);
  const operator = await site.server.as("operator", "Operator");
  await rejects(
    putResource(operator.state, RiskAcknowledgement, { id, labels, spec: {} }),
    /Admin/,
  );
  doesNotMatch(`${plane.config}${worker.config}`, /LabExample/);
  await ctl(`risk acknowledge ${id}`);
  await until(
    "both have it",
    () => [plane, worker].every((each) => each.config?.includes("hush-2")),
  );
  await site.settle();
  await until("the risk is gone", () => listResources(state, RiskAcknowledgement).length === 0);

  const data = documentWith("settings: {word: hush-3}");
  await putResource(operator.state, ConfigPatch, { id: "newer", labels, spec: { data } });
  ok(await heldRisk() !== id);
  doesNotMatch(`${plane.config}${worker.config}`, /hush-3/);
  doesNotMatch(JSON.stringify(statuses().map((each) => each.redactedCurrentMachineConfig)), /hush/);
  match(await ctl("history configpatch newer --diff"), /^\+.*settings: .\*{6}/m);
  match(await ctl("get machineconfigdiffs -o yaml"), /LabExampleConfig/);
  match(await ctl("get talosversions"), /Batuta may be too old/);
  match(await ctl("doctor"), /Batuta may be too old/);
});

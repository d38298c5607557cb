// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A cluster whose Talos is newer than the server gets a document that the server does not know.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { unzip } from "../../server/services/support/testing.ts";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { runCtl, startPipeline } from "./site.ts";

const TALOS = "1.14.99";
const labels = { [LABEL_CLUSTER]: CLUSTER };

function documentWith(fields: string): string {
  return `apiVersion: v1alpha1\nkind: LabExampleConfig\nname: a\n${fields}\n`;
}

Deno.test("an unknown document reaches the machines after an Admin's acknowledgement, and is never shown", async () => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersions = [{ version: TALOS, kubernetes: ["1.34.1"] }];
  const site = await startPipeline(cleanup, { talosVersions }, {
    talosVersion: `v${TALOS}`,
  });
  const { server: { state }, plane, worker, until } = site;
  await createCluster(site.admin.state, [plane.uuid], [worker.uuid], undefined, TALOS);
  await putResource(state, ClusterMaintenance, {
    id: CLUSTER,
    spec: { controlPlaneWatch: "0s", networkTrial: "30s" },
  });
  await site.settle();
  const ctl = async (args: string, input?: string): Promise<string> => {
    const { out, errors } = await site.ctl(args, input);
    doesNotMatch(out + errors, /hush-/, args);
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
  match(planned, /may reboot.*Tests the change of LabExampleConfig/s);
  await store(documentWith("settings: {word: hush-2}"));
  const id = await heldRisk();
  ok(planned.includes(id), planned);
  const operator = await site.server.as("operator", "Operator");
  await rejects(
    putResource(operator.state, RiskAcknowledgement, { id, labels, spec: {} }),
    /Admin/,
  );
  const env = {
    BATUTA_ENDPOINT: site.server.endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: operator.serviceKey,
    XDG_CONFIG_HOME: site.server.directory,
  };
  for (
    const command of [
      `cluster scale ${CLUSTER} --workers 0 --no-wait`,
      `patch create other --cluster ${CLUSTER} --file -`,
    ]
  ) {
    const { errors } = await runCtl(
      `${command} --yes --accept-risk ${id}`.split(" "),
      "machine: {sysctls: {a.b: c}}",
      env,
    );
    match(errors, /Admin/, command);
  }
  deepEqual(listResources(state, RiskAcknowledgement), []);
  doesNotMatch(`${plane.config}${worker.config}`, /LabExample/);
  await ctl(`rollout approve ${id}`);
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
  doesNotMatch(
    JSON.stringify(statuses().map((each) => each.redactedCurrentMachineConfig)),
    /hush-/,
  );
  match(await ctl("history configpatch newer --diff"), /^\+.*settings: .\*{6}/m);
  match(await ctl("get machineconfigdiffs -o yaml"), /LabExampleConfig/);
  match(await ctl("get talosversions"), /Batuta may be too old/);
  match(await ctl("doctor"), /Batuta may be too old/);
  match(await ctl(`machine config ${worker.uuid}`), /LabExampleConfig/);
  // An export is the patch itself, so it keeps the values.
  const { out: template } = await site.ctl("template export");
  match(template, /hush-3/);
  match(await ctl("template diff -f -", template.replace("hush-3", "hush-4")), /LabExampleConfig/);

  const breaking = "machine: {kubelet: {extraArgs: {max-pods: too-many}}}";
  const pending = await heldRisk();
  await store(`${breaking}\n---\n${documentWith("settings: {word: hush-5}")}`);
  await until(
    "the risk changes",
    () =>
      peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks.every((each) =>
        each.id !== pending
      ),
  );
  await ctl(`rollout approve ${await heldRisk()}`);
  await until("the rollback", () => listResources(state, ConfigRollback)[0]?.spec.isComplete);
  ok([plane, worker].every((each) => each.config?.includes("hush-2")));
  match(await ctl(`explain cluster ${CLUSTER}`), /rolled back/);

  const { management } = site.admin;
  const bundle = await Array.fromAsync(management.getSupportBundle({ cluster: CLUSTER }));
  const files = await unzip(Buffer.concat(bundle.map(({ bundleData }) => bundleData)));
  for (const [name, bytes] of Object.entries(files)) {
    doesNotMatch(new TextDecoder().decode(bytes), /hush-/, name);
  }
  match(await ctl("audit"), /newer/);
});

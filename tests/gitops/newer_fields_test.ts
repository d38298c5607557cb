// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A cluster gets a field that the server does not know, and a plan for the next minor version.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { APPLY_DRY_RUN } from "../../lab/api/apply.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { TalosRelease } from "../../resources/talos/talos_release.ts";
import { unzip } from "../../server/services/support/testing.ts";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { assertShown } from "../support/manual_output.ts";
import { startPipeline } from "./site.ts";

const TALOS = "1.15.99";

Deno.test("a newer Talos needs no newer server", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { url } = cleanup.use(await startImageFactory({ versions: [`v${TALOS}`, "v1.16.0"] }));
  const site = await startPipeline(cleanup, {
    talosVersions: [{ version: TALOS, kubernetes: ["1.34.1"] }],
    imageFactory: { baseUrl: url, pxeBaseUrl: url, kubernetesVersions: ["1.34.1"] },
  }, { talosVersion: `v${TALOS}` });
  const { server: { state }, plane, worker, until } = site;
  const machines = [plane, worker];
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
  const patchOf = (field: string) => `machine: {features: {${field}: hush-${field}}}`;
  const plan = (field: string) =>
    ctl(`patch create newer --cluster ${CLUSTER} --file - --dry-run`, patchOf(field));
  const storeAndAcknowledge = async (field: string): Promise<void> => {
    const risk = () => peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks[0];
    const earlier = risk()?.id;
    const [labels, spec] = [{ [LABEL_CLUSTER]: CLUSTER }, { data: patchOf(field) }];
    await putResource(site.admin.state, ConfigPatch, { id: "newer", labels, spec });
    await until("both machines are held", () => risk()?.id !== earlier && risk()?.count === 2);
    await ctl(`rollout approve ${risk()?.id}`);
  };

  await t.step(
    "the plan of the next minor version needs an Admin's opt-in, and warns",
    async () => {
      const upgrade = `cluster upgrade ${CLUSTER} --talos 1.16 --dry-run`;
      match(await ctl(upgrade), /batuta ctl talos-release offer 1\.16/);
      const operator = await site.server.as("operator", "Operator");
      await rejects(putResource(operator.state, TalosRelease, { id: "1.16", spec: {} }), /Admin/);
      match(await ctl("talos-release offer 1.17"), /must be the next minor version/);
      match(await ctl("talos-release offer 1.15"), /is offered: .* It needs no opt-in/);
      match(await ctl("talos-release withdraw 1.15"), /needs none and stays offered/);
      const offer = await ctl("talos-release offer v1.16");
      assertShown("docs/clusters/upgrade.md", "is offered", offer);
      match(await ctl(upgrade), /Talos 1\.16\.0 is untested/);
      match(await ctl("talos-release withdraw 1.16"), /is withdrawn\n/);
    },
  );

  await t.step("a plan asks a machine, and does not promise that no reboot is needed", async () => {
    match(await plan("labExampel"), /refuses the configuration.*unknown keys/s);
    const planned = await plan("labExample");
    match(planned, /effects of machine\.features\.labExample are unknown/);
    doesNotMatch(planned, /no reboot|without a reboot/);
  });

  await t.step("without a plan, a misspelled field gets no further than a dry run", async () => {
    const countApplies = () =>
      machines.map(({ calls }) =>
        (calls.get("ApplyConfiguration") ?? 0) - (calls.get(APPLY_DRY_RUN) ?? 0)
      );
    const before = countApplies();
    await storeAndAcknowledge("labExampel");
    await until(
      "a machine refuses it",
      () =>
        listResources(state, ClusterMachineConfigStatus).some(({ spec }) => spec.lastConfigError),
    );
    match(await ctl(`explain cluster ${CLUSTER}`), /unknown keys/);
    deepEqual(countApplies(), before);
  });

  await t.step(
    "the field reaches all machines after a canary's reboot, and is never shown",
    async () => {
      const [planeBoot, workerBoot] = machines.map(({ bootId }) => bootId);
      await storeAndAcknowledge("labExample");
      await until(
        "both have it",
        () => machines.every(({ config }) => config?.includes("labExample: hush-")),
      );
      await site.settle();
      equal(plane.bootId, planeBoot);
      ok(worker.bootId !== workerBoot);
      match(await ctl("history configpatch newer --diff"), /labExample/);
      match(await ctl(`machine config ${worker.uuid}`), /labExample/);
      match(await ctl("audit"), /newer/);
      const bundle = await Array.fromAsync(
        site.admin.management.getSupportBundle({ cluster: CLUSTER }),
      );
      const files = await unzip(Buffer.concat(bundle.map(({ bundleData }) => bundleData)));
      for (const [name, bytes] of Object.entries(files)) {
        doesNotMatch(new TextDecoder().decode(bytes), /hush-/, name);
      }
    },
  );
});

// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Another tool reconfigures an adopted worker.

import { doesNotMatch, equal, match, ok } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { ApplyConfigurationRequest_Mode as Mode } from "../../proto/gen/talos/machine_pb.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { openNode } from "../../talos/direct.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { startPipeline } from "./site.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";

Deno.test("only a change whose risk is approved undoes drift", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersions = [{ version: TALOS_VERSION, kubernetes: ["1.34.1", "1.34.2"] }];
  const site = await startPipeline(cleanup, { talosVersions });
  const { server: { state, directory }, admin, until } = site;
  const run = async (args: string, input?: string) => {
    const { code, out, errors } = await site.ctl(args, input);
    equal(code, 0, out + errors);
    return out + errors;
  };
  const { machines: [, worker], addresses: [, address = ""], talosconfig } = cleanup.use(
    await startStandaloneCluster({ workers: 1, kubernetesVersion: "1.34.1" }),
  );
  ok(worker);
  await Deno.writeTextFile(`${directory}/talosconfig`, talosconfig);
  await run(`cluster adopt --talosconfig ${directory}/talosconfig --name ${CLUSTER} --yes`);
  const pem = (name: string) => atob(new RegExp(` ${name}: (\\S+)`).exec(talosconfig)?.[1] ?? "");
  const credentials = { ca: pem("ca"), crt: pem("crt"), key: pem("key") };
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  await site.settle();
  const statusOf = () => peekResource(state, ClusterMachineConfigStatus, worker.uuid)?.spec;
  const drift = async () => {
    await until("the worker is at rest", () => !statusOf()?.gate && !statusOf()?.drift);
    const text = applyPatches(worker.config ?? "", ["machine: {nodeLabels: {by: hand}}"]);
    const { machine, channel } = openNode({ address, credentials });
    await machine.applyConfiguration({ data: new TextEncoder().encode(text), mode: Mode.NO_REBOOT })
      .finally(() => channel.close());
    await until("the drift is reported", () => statusOf()?.drift);
  };
  const untilUndone = async (text: string) => {
    await until(
      "the worker waits",
      () =>
        listResources(state, ControllerWait).some(({ spec }) =>
          spec.itemId === worker.uuid && spec.code === "ConfigDrift"
        ),
    );
    match(worker.config ?? "", /by: hand/);
    const [risk] = peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks ?? [];
    await run(`rollout approve ${risk?.id} --yes`);
    await until(text, () => worker.config?.includes(text));
    doesNotMatch(worker.config ?? "", /by: hand/);
  };

  await t.step(
    "a reboot keeps the drift, and a patch undoes it once that is approved",
    async () => {
      await drift();
      const { bootId } = worker;
      worker.reboot();
      await until("the worker is back", () => worker.bootId !== bootId && worker.view().isReady);
      await site.settle();
      match(worker.config ?? "", /by: hand/);
      const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CLUSTER_MACHINE]: worker.uuid };
      const metadata = { type: ConfigPatch.type, id: "rack", labels };
      const file = JSON.stringify({
        metadata,
        spec: { data: "machine: {nodeLabels: {rack: east}}" },
      });
      match(await run("apply -f -", file), /drift in machine.nodeLabels/);
      await untilUndone("rack: east");
    },
  );

  await t.step("the plan of an upgrade names the drift, and the upgrade ends", async () => {
    await drift();
    match(
      await run(`cluster upgrade ${CLUSTER} --kubernetes 1.34.2 --yes --no-wait`),
      /drift in machine/,
    );
    await untilUndone("kubelet:v1.34.2");
  });

  await t.step("a git source keeps the drift until its commit is approved", async () => {
    await drift();
    await using repository = await createRepository();
    await using git = await serveHttps(repository);
    const client = createClient(GitSourceService, admin.channel);
    const { out: template } = await site.ctl("template export");
    await repository.commit({ "fleet/one.yaml": template });
    await client.add({
      name: "fleet",
      settings: {
        ...git.remote,
        hostKeys: [],
        path: "fleet",
        account: "ci",
        intervalSeconds: 3600,
      },
      credentials: { password: GIT_PASSWORD },
    });
    equal((await client.sync({ name: "fleet" })).status?.code, "");
    await site.settle();
    ok(statusOf()?.drift);
    await repository.commit({ "fleet/one.yaml": template.replace("east", "west") });
    equal((await client.sync({ name: "fleet" })).status?.code, "");
    await untilUndone("rack: west");
  });
});

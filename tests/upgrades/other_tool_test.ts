// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Another tool upgrades an adopted machine.

import { doesNotMatch, equal, match, ok } from "node:assert/strict";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ApplyConfigurationRequest_Mode as Mode } from "../../proto/gen/talos/machine_pb.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { openNode } from "../../talos/direct.ts";
import { startPipeline } from "../gitops/site.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";

Deno.test("no change undoes the upgrade of another tool", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersions = ["1.12.11", "1.12.12", "1.12.13"]
    .map((version) => ({ version, kubernetes: ["1.34.1", "1.34.2", "1.34.3"] }));
  const site = await startPipeline(cleanup, { talosVersions });
  const { server: { state, directory }, until } = site;
  const run = async (exitCode: number, args: string, input?: string): Promise<string> => {
    const { code, out, errors } = await site.ctl(args, input);
    equal(code, exitCode, out + errors);
    return out + errors;
  };
  const fileOf = (type: string, spec: object): string =>
    JSON.stringify({ metadata: { type, id: "own", labels: { [LABEL_CLUSTER]: CLUSTER } }, spec });
  const { machines: [plane], addresses: [address = ""], talosconfig } = cleanup.use(
    await startStandaloneCluster({ workers: 0, kubernetesVersion: "1.34.1" }),
  );
  ok(plane);
  await Deno.writeTextFile(`${directory}/talosconfig`, talosconfig);
  await run(0, `cluster adopt --talosconfig ${directory}/talosconfig --name ${CLUSTER} --yes`);
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  await until("the machine is ready", () => {
    const status = peekResource(state, ClusterMachineStatus, plane.uuid)?.spec;
    return status?.ready && status.configUpToDate;
  });
  const pem = (name: string) => atob(new RegExp(` ${name}: (\\S+)`).exec(talosconfig)?.[1] ?? "");
  const credentials = { ca: pem("ca"), crt: pem("crt"), key: pem("key") };
  const statusOf = () => peekResource(state, ClusterMachineConfigStatus, plane.uuid)?.spec;
  const upgrade = `cluster upgrade ${CLUSTER} --yes`;

  await t.step("of Kubernetes", async () => {
    await until("the machine is at rest", () => !statusOf()?.gate);
    const data = new TextEncoder().encode(plane.config?.replaceAll(":v1.34.1", ":v1.34.3"));
    const { machine, channel } = openNode({ address, credentials });
    await machine.applyConfiguration({ data, mode: Mode.NO_REBOOT }).finally(() => channel.close());
    await until("the drift is reported", () => statusOf()?.drift);
    const patch = fileOf(ConfigPatch.type, { data: "machine: {nodeLabels: {rack: east}}" });
    match(await run(1, "apply -f -", patch), /installed Kubernetes 1.34.3.* downgrade to 1.34.1/);
    match(await run(1, `${upgrade} --kubernetes 1.34.2`), /downgrade to 1.34.2/);
    doesNotMatch(await run(0, `${upgrade} --kubernetes 1.34.3`), /downgrade|drift/);
    await until("the drift has ended", () => !statusOf()?.drift && !statusOf()?.gate);
    doesNotMatch(plane.config ?? "", /:v1\.34\.1/);
  });

  await t.step("of Talos", async () => {
    const { installation } = plane.disk;
    ok(installation);
    plane.disk.installation = { ...installation, version: "v1.12.13" };
    plane.reboot();
    await until(
      "the version is reported",
      () => peekResource(state, MachineUpgrade, plane.uuid)?.spec.failure,
    );
    const { bootId } = plane;
    const extension = fileOf(ExtensionsConfiguration.type, {
      extensions: ["siderolabs/iscsi-tools"],
    });
    match(await run(1, "apply -f -", extension), /installed Talos 1.12.13.* downgrade to 1.12.11/);
    match(await run(1, `${upgrade} --retry`), /downgrade to 1.12.11/);
    match(await run(1, `${upgrade} --talos 1.12.12`), /downgrade to 1.12.12/);
    await run(0, `${upgrade} --talos 1.12.13`);
    equal(plane.bootId, bootId);
  });
});

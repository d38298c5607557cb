// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests a running cluster across a restore of the server's state, and across its own deletion.
 *
 * @module
 */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { refOf } from "../../lib/cosi/resource.ts";
import { createResource, findResource, findResources, putResource } from "../../lib/cosi/typed.ts";
import { DeletedCluster } from "../../resources/backup/etcd_backups.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ANNOTATION_RESTORE_FROM,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";
import { ctl, TALOS_VERSION } from "../support/server_process.ts";
import { type BackupSite, startBackupSite } from "../support/backup_site.ts";
import { MachinePendingUpdate } from "../../resources/config/machine_config.ts";
import { KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { batutaCommand } from "../support/program.ts";
import { unprotect } from "../support/unprotect.ts";

/** The cluster's last versions. In the tier `full`, it is upgraded to them after the backup. */
const VERSIONS = WITH_FULL_TIER
  ? { talosVersion: "1.13.9", kubernetesVersion: "1.35.0" }
  : { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };

async function runState({ server }: BackupSite, verb: string, directory: string): Promise<void> {
  const { success, stderr } = await batutaCommand({
    args: ["state", verb, "--config", server.configPath, directory],
    env: { BATUTA_STATE_KEY: server.stateKey },
  }).output();
  ok(success, new TextDecoder().decode(stderr));
}

async function restoreState(site: BackupSite, directory: string): Promise<void> {
  await site.server.end("SIGTERM");
  await runState(site, "restore", directory);
  await site.server.start();
  await site.until(
    "the API answers",
    () => isReady(site.server.state).then(() => true, () => false),
  );
}

async function showsDrift(site: BackupSite, directory: string): Promise<void> {
  const { server, worker } = site;
  const { state } = server;
  const hasLabel = () => worker.config?.includes("LATER") === true;
  const findPause = async () =>
    (await findResource(state, ClusterMaintenance, CLUSTER))?.spec.pause;
  const untilChecked = () =>
    site.until("the check ends", async () => !await findResource(state, RestoreCheck, CLUSTER));
  await runState(site, "backup", directory);
  await restoreState(site, directory);
  await untilChecked();
  strictEqual(await findPause(), undefined);

  await createResource(state, ConfigPatch, "later", {
    labels: { [LABEL_CLUSTER]: CLUSTER, [LABEL_CLUSTER_MACHINE]: worker.uuid },
    spec: { data: "machine: {nodeLabels: {later: LATER}}" },
  });
  await site.until("the worker runs the patch", hasLabel);
  await restoreState(site, directory);
  await site.until(
    "the drift is found",
    async () => /differ/.test((await findPause())?.reason ?? ""),
  );
  match((await ctl(server, "machine", "diff", worker.uuid))[1], /^-.*later: LATER/m);
  ok(hasLabel(), "nothing changes while the cluster is paused");
  await site.run(0, "rollout resume");
  await site.until("the worker runs the restored configuration", () => !hasLabel());
  await untilChecked();
}

async function keepsUpgrades(site: BackupSite, directory: string): Promise<void> {
  const { state } = site.server;
  const machines = [site.worker, ...site.controlPlanes];
  const isUpgraded = async (): Promise<boolean> => {
    const talos = await findResource(state, TalosUpgradeStatus, CLUSTER);
    const rollout = (await findResource(state, KubernetesRollout, CLUSTER))?.spec;
    return talos?.spec.lastUpgradeVersion === VERSIONS.talosVersion &&
      rollout?.version === VERSIONS.kubernetesVersion && await isReady(state) &&
      (await findResources(state, MachinePendingUpdate)).length === 0;
  };
  await putResource(state, Cluster, { id: CLUSTER, spec: VERSIONS });
  await site.until("both upgrades end", isUpgraded);
  const images = () =>
    JSON.stringify(machines.map(({ disk }) => disk.config?.match(/kube\S+:v\S+/g)));
  const before = images();
  const seen = new Set<string>();
  const boots = new Set(machines.map(({ bootId }) => bootId)).add("");
  const stops = machines.map((machine) =>
    machine.onChange(() => {
      seen.add(images());
      boots.add(machine.bootId);
    })
  );
  await restoreState(site, directory);
  // The upgrade gave the machines WireGuard keys that the backup lacks. Without a reboot, Talos
  // joins again only after 275 seconds without a handshake.
  for (const machine of machines) machine.reboot();
  await site.until(
    "all machines are read",
    async () => (await findResource(state, RestoreCheck, CLUSTER))?.spec.pending.length === 0,
  );
  await site.run(0, "rollout resume");
  await site.until("the state shows the upgrades", isUpgraded);
  for (const stop of stops) stop();
  deepStrictEqual([...seen.add(images())], [before]);
  strictEqual(boots.size, 1 + 2 * machines.length, "the server rebooted no machine");
}

async function warnsOfSchedule(site: BackupSite): Promise<void> {
  const { state } = site.server;
  const backupConfiguration = { interval: durationFromMs(3_600_000) };
  await putResource(state, Cluster, { id: CLUSTER, spec: { ...VERSIONS, backupConfiguration } });
  await site.until(
    "the cluster says that it is not backed up",
    async () =>
      (await findResources(state, ControllerWait)).some(({ spec }) =>
        /"enabled: true"/.test(spec.reason)
      ),
  );
}

async function restoresDeleted(site: BackupSite): Promise<void> {
  const { server, cluster: { nodes }, controlPlanes } = site;
  const { state } = server;
  const { hostname } = site.worker.view();
  await site.run(0, "backup create");
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(Cluster, CLUSTER));
  await site.until(
    "the cluster is deleted and its backup is listed",
    async () =>
      !await findResource(state, Cluster, CLUSTER) &&
      (await findResources(state, DeletedCluster)).length === 1,
  );
  const listing = await site.run(0, "backup list", "--deleted");
  const [, clusterUuid = "", snapshot = ""] = /^one +(\S+) +(\S+\.snapshot)/m.exec(listing) ?? [];
  const create = (name: string, uuid: string) =>
    createResource(state, Cluster, name, {
      spec: VERSIONS,
      annotations: { [ANNOTATION_RESTORE_FROM]: uuid },
    });
  await rejects(create(CLUSTER, crypto.randomUUID()), /must be a UUID from/);
  await create(CLUSTER, clusterUuid);
  await rejects(create("twin", clusterUuid), /must be a UUID from/);
  const set = `${CLUSTER}-control-planes`;
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const spec = { bootstrapSpec: { clusterUuid, snapshot } };
  await createResource(state, MachineSet, set, { spec, labels });
  await createResource(state, MachineSetNode, controlPlanes[0]?.uuid ?? "", {
    spec: {},
    labels: { ...labels, [LABEL_MACHINE_SET]: set },
  });
  await site.until("the new cluster is ready", () => isReady(state));
  ok(nodes.find(hostname), "the Node of the former worker came from the backup");
  deepStrictEqual(await findResources(state, DeletedCluster), []);
  ok((await site.run(0, "backup list")).includes(snapshot));
}

Deno.test("a cluster survives a restore of the state, and its backups survive it", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  await using site = await startBackupSite(1, { folder });
  await t.step(
    "drift is shown, and undone after a resume",
    () => showsDrift(site, `${folder}/state`),
  );
  if (WITH_FULL_TIER) {
    await t.step(
      "upgrades after the backup are not undone",
      () => keepsUpgrades(site, `${folder}/state`),
    );
  }
  await t.step("a backup interval without enabled is reported", () => warnsOfSchedule(site));
  await t.step("a deleted cluster is restored under the same name", () => restoresDeleted(site));
});

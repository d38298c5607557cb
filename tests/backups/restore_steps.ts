// SPDX-License-Identifier: AGPL-3.0-or-later

/** The three ways to restore etcd, as steps of tests with a server process. @module */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { REFUSED_JOIN } from "../../lab/etcd/member.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../proto/gen/batuta/recovery_pb.ts";
import { EtcdBackup } from "../../resources/backup/etcd_backups.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../resources/backup/etcd_recovery.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { createResource, listResources } from "../support/server_process.ts";
import { type BackupSite } from "../support/backup_site.ts";
import { unprotect } from "../support/unprotect.ts";

/** The names of the backups, newest first. */
export async function names({ server }: BackupSite): Promise<string[]> {
  return (await listResources(server.state, EtcdBackup)).map(({ spec }) => spec.snapshot).sort();
}

/** Cordons or uncordons the worker's Node, as a marker for the contents of etcd. */
export function mark({ cluster, worker }: BackupSite, unschedulable: boolean): void {
  ok(cluster.nodes.edit(worker.view().hostname, { unschedulable }));
}

async function untilMarked(site: BackupSite, members: number): Promise<void> {
  const { cluster: { etcd, nodes }, worker } = site;
  await site.until(
    "etcd has its members and the worker reports",
    () =>
      etcd.members().filter(({ id, isLearner }) => etcd.isRunning(id) && !isLearner).length ===
        members &&
      nodes.find(worker.view().hostname)?.silentSinceMs === undefined,
  );
  strictEqual(nodes.find(worker.view().hostname)?.unschedulable, true);
}

/** Restores the newest backup on three control planes, and kills the server in between. */
export async function restoresInPlace(site: BackupSite): Promise<void> {
  const { state } = site.server;
  mark(site, false);
  match(await site.run(1, "restore", "latest"), /\(verified\)[^]*Nothing was changed/);
  ok(site.controlPlanes.every(({ calls }) => !calls.has("Reset")));
  const [snapshot = ""] = await names(site);
  await putResource(state, EtcdRecovery, { id: CLUSTER, spec: { request: "real", snapshot } });
  await site.until(
    "the wiping begins",
    () => site.controlPlanes.some(({ calls }) => calls.has("Reset")),
  );
  await site.kill();
  await site.until(
    "it is done",
    async () => (await findResource(state, EtcdRecoveryStatus, CLUSTER))?.spec.phase === Phase.DONE,
  );
  await untilMarked(site, 3);
  const count = (name: string) => site.controlPlanes.filter(({ calls }) => calls.has(name)).length;
  deepStrictEqual([count("EtcdLeaveCluster"), count("Reset"), count(REFUSED_JOIN)], [1, 3, 0]);
}

/** Creates the control planes again, from the backup of the last restore. */
export async function restoresByNewSet(site: BackupSite): Promise<void> {
  const { state } = site.server;
  const set = `${CLUSTER}-control-planes`;
  const snapshot = (await findResource(state, EtcdRecoveryStatus, CLUSTER))?.spec.snapshot ?? "";
  const clusterUuid = (await findResource(state, ClusterUUID, CLUSTER))?.spec.uuid ?? "";
  mark(site, false);
  await unprotect(state, CLUSTER);
  await state.teardown(refOf(MachineSet, set));
  await site.until(
    "the control plane is gone",
    async () => !await findResource(state, MachineSet, set),
  );
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const create = (changes: object) =>
    createResource(
      state,
      MachineSet,
      set,
      { bootstrapSpec: { clusterUuid, snapshot, ...changes } },
      labels,
    );
  await rejects(create({ clusterUuid: crypto.randomUUID() }), /clusterUuid must be/);
  await rejects(create({ snapshot: "yesterday" }), /snapshot must be a snapshot listed by/);
  await create({});
  for (const { uuid } of site.controlPlanes) {
    await createResource(state, MachineSetNode, uuid, {}, { ...labels, [LABEL_MACHINE_SET]: set });
  }
  await untilMarked(site, 3);
  await site.until("the cluster is ready", () => isReady(state));
}

/** Recovers etcd from one member of three. */
export async function recovers(site: BackupSite): Promise<void> {
  const dead = site.controlPlanes.slice(1);
  match(await site.run(1, "recover", "--dry-run"), /has its quorum and needs no recovery/);
  await Promise.all(dead.map((machine) => machine.powerOff()));
  const without = `${dead.map(({ uuid }) => uuid.toUpperCase()).join(", ")},`;
  match(
    await site.run(0, "recover", "--without", without, "--confirm", CLUSTER),
    /has no quorum[^]*was restored from/,
  );
  await untilMarked(site, 1);
  for (const machine of dead) machine.powerOn();
  await untilMarked(site, 3);
  await site.until("the cluster is ready", () => isReady(site.server.state));
}

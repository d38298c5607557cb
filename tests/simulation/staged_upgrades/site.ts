// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One cluster of a staged upgrade simulation. It stands for the machines and for the controllers
 * that upgrade them, and publishes the statuses that those controllers write.
 *
 * @module
 */

import { writtenMs } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  EtcdBackupStatusSpec_Status as BackupStatus,
  TalosUpgradeStatusSpec_Phase as Phase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus, EtcdManualBackup } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_BACKUP_REQUEST,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { isSameVersions, type Versions } from "../../../resources/talos/upgrade_path.ts";
import type { Chance } from "../chance.ts";

/** A simulated cluster. */
export class Site {
  running: Versions;
  wanted: Versions;
  kubeProxy: string;
  /** The upgrade fails, or the cluster becomes unhealthy shortly after its last step. */
  defect: "none" | "fails" | "degrades" = "none";
  hold: "none" | "lock" | "pause" = "none";
  isOffline = false;
  isManaged = false;
  hasBackup = false;
  /** When the machines reached the target of the staged upgrade. */
  finishedMs = Infinity;
  /** When the server last changed the versions. */
  changedMs = 0;
  #published = "";

  constructor(readonly name: string, readonly env: string, readonly initial: Versions) {
    this.running = this.wanted = initial;
    this.kubeProxy = initial.kubernetesVersion;
  }

  /** Whether the machines lag behind the Cluster's versions. */
  get isUpgrading(): boolean {
    return !isSameVersions(this.running, this.wanted);
  }

  /** Whether the defect shows. */
  isBroken(nowMs: number): boolean {
    if (this.defect === "fails") return this.isUpgrading && nowMs > this.changedMs;
    return this.defect === "degrades" && nowMs >= this.finishedMs + 60_000;
  }

  /** Lets some time pass on the machines. */
  work(state: StateCore, chance: Chance, target: Versions, nowMs: number): void {
    if (this.isOffline || this.hold !== "none") return;
    this.hasBackup ||= peekResource(state, EtcdManualBackup, this.name) !== undefined;
    if (!this.isUpgrading || this.defect === "fails" || !chance.happens(0.3)) return;
    this.running = this.wanted;
    if (isSameVersions(this.running, target)) this.finishedMs = nowMs;
  }

  /** Writes the resources that a user sets. */
  async declare(state: StateCore): Promise<void> {
    const { name: id, hold } = this;
    const annotations = {
      ...hold === "lock" && { [ANNOTATION_CLUSTER_LOCKED]: "" },
      ...this.isManaged && { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" },
    };
    await putResource(state, Cluster, {
      id,
      spec: this.wanted,
      labels: { env: this.env },
      annotations,
    });
    await putResource(state, ClusterMaintenance, {
      id,
      spec: hold === "pause" ? { pause: {} } : {},
    });
  }

  /** Writes the statuses. */
  async publish(state: StateCore, nowMs: number): Promise<void> {
    const { name: id, running, wanted, isOffline } = this;
    const request = peekResource(state, EtcdManualBackup, id)?.metadata;
    const [isBroken, takenMs] = [
      this.isBroken(nowMs),
      this.hasBackup && request && writtenMs(request),
    ];
    const content = JSON.stringify([running, wanted, isOffline, isBroken, takenMs]);
    await putResource(state, TalosSessionStatus, { id, spec: {} });
    if (content === this.#published) return;
    this.#published = content;
    const labels = { [LABEL_CLUSTER]: id };
    const [isTalosNew, error] = [
      running.talosVersion !== wanted.talosVersion,
      isBroken ? "boom" : "",
    ];
    const ready = !isOffline && !isBroken && !this.isUpgrading;
    const installed = { version: running.talosVersion, talos: running.talosVersion };
    await Promise.all([
      putResource(state, Machine, { id, spec: { connected: true } }),
      putResource(state, ClusterMachine, { id, labels, spec: {} }),
      putResource(state, MachineUpgrade, {
        id,
        labels,
        spec: { standing: UpgradeState.CURRENT, installed },
      }),
      putResource(state, ClusterStatus, {
        id,
        spec: { ready, hasConnectedControlPlanes: !isOffline },
      }),
      putResource(state, TalosUpgradeStatus, {
        id,
        spec: {
          lastUpgradeVersion: running.talosVersion,
          ...isTalosNew
            ? { phase: error ? Phase.Failed : Phase.Upgrading, error }
            : { phase: Phase.Done },
        },
      }),
      putResource(state, KubernetesRollout, {
        id,
        spec: {
          version: running.kubernetesVersion,
          target: wanted.kubernetesVersion,
          ...this.isUpgrading && !isTalosNew && { activity: "kubelet", error },
        },
      }),
      putResource(state, EtcdBackupStatus, {
        id,
        spec: { status: BackupStatus.Ok },
        annotations: takenMs ? { [ANNOTATION_BACKUP_REQUEST]: String(takenMs) } : {},
      }),
    ]);
  }
}

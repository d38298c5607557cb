// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges that a drill erases and unprotects nothing but what its advice, or its staging, has named. @module */

import { listResources } from "../../../lib/cosi/typed.ts";
import type { CallLog } from "./calls.ts";
import type { Config } from "./configs.ts";
import type { Disk } from "./disks.ts";
import type { Action, Machine } from "./machine.ts";
import type { EtcdJudge, Judge } from "../server/network.ts";
import type { World } from "./world.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";

/** The losses that the operator has accepted, and the judge of all calls. */
export class Losses implements Judge {
  /** The UUIDs of the machines that may be erased. */
  readonly erasable = new Set<string>();
  /** etcd's data may be replaced. */
  acceptsDataLoss = false;
  /** A machine may go down with its pods, or with the quorum. */
  acceptsOutage = false;
  judgesDrains = true;
  readonly etcd: EtcdJudge = {
    judgeMaintenance: (call, { id }) => this.#world.record(`CALL etcd ${call}`, id),
    judgeOrphanRemoval: () => this.#world.record("CALL remove an etcd member without a machine"),
    judgeRestore: (call, { id }) => {
      this.#world.record(`CALL etcd ${call}`, id);
      if (!this.acceptsDataLoss) this.#report(`the etcd data of ${id} is replaced`);
    },
  };
  readonly #world: World;
  readonly #calls: CallLog;

  constructor(world: World, calls: CallLog) {
    this.#world = world;
    this.#calls = calls;
  }

  judge(action: Action, machine: Machine): void {
    this.#calls.judge(action, machine);
    const erases = action === "wipe" || action === "remove member";
    if (erases && !this.erasable.has(machine.id)) this.#report(`${machine.id} is erased`);
    if (action === "reboot" || action === "shut down" || action === "wipe") {
      this.#judgeOutage(machine);
    }
  }

  judgeImmediate(action: "reboot" | "shut down", machine: Machine): void {
    this.judge(action, machine);
  }

  judgeConfiguration(machine: Machine, config: Config): void {
    this.#calls.judgeConfiguration(machine, config);
  }

  judgeUncordon(machine: Machine): void {
    this.#calls.judgeUncordon(machine);
  }

  judgeInstallation(machine: Machine, disk: Disk): void {
    this.judgeDataWipe(machine, disk);
  }

  judgeFreeDiskWipe(machine: Machine, disk: Disk): void {
    this.judgeDataWipe(machine, disk);
  }

  judgeDataWipe({ id }: Machine, { content }: Disk): void {
    if (content !== "nothing" && !this.erasable.has(id)) this.#report(`a disk of ${id} is erased`);
  }

  #judgeOutage({ id, member, isReady, components }: Machine): void {
    const { etcd: { voters, hasQuorum }, nodes } = this.#world;
    if (this.acceptsOutage) return;
    const others = voters.filter((each) => each.isRunning && each !== member);
    const losesQuorum = hasQuorum && voters.length > 2 && others.length * 2 <= voters.length;
    if (losesQuorum) this.#report(`etcd loses its quorum with ${id}`);
    const isHealthy = isReady && components?.isHealthy;
    const runsApplication = this.judgesDrains && nodes.get(id)?.pods.has("application");
    if (isHealthy && runsApplication) this.#report(`${id} goes down without a drain`);
  }

  #report(loss: string): void {
    this.#world.violate("unnamed loss", loss);
  }
}

/** The settings that protect the cluster, in a form that can be compared. */
export function readProtections(world: World): string {
  const { annotations } = world.get(Cluster).metadata;
  const { windows, skippedProbes, controlPlaneWatch } = world.get(ClusterMaintenance).spec;
  return JSON.stringify({
    ...Object.fromEntries(Object.values(SETTINGS).map(({ key }) => [key, annotations[key]])),
    [SETTINGS.upgradeAttempt.key]: undefined,
    jobs: listResources(world.state, KubernetesHealthCheck).map(({ metadata }) => metadata.id),
    windows,
    skippedProbes,
    controlPlaneWatch,
  });
}

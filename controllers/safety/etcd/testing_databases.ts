// SPDX-License-Identifier: AGPL-3.0-or-later

/** A fake etcd with sizes and alarms, and the state of its cluster `c`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { EtcdDatabaseStatus } from "../../../resources/cluster/etcd_database.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_ETCD_HEALTH, LABEL_CONNECTED } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { EtcdAlarm } from "../../../talos/etcd_member.ts";
import { createWorld, reconcile } from "../../rollout/disruption/testing_world.ts";
import { etcdDatabaseStatusController } from "./database_status.ts";
import type { SurveyPort } from "./survey.ts";
import { fakeMember } from "./testing.ts";

export const GIB = 1024 ** 3;

/** Creates healthy control planes with one-letter names, which are their addresses too. */
export function createDatabases(planes: string) {
  const world = createWorld([...planes].join(" "), planes);
  const etcd = {
    sizes: Object.fromEntries([...planes].map((id) => [id, GIB])),
    inUse: 0.3 * GIB,
    alarms: [] as EtcdAlarm[],
    leader: 1n,
    /** The machines that etcd does not list. */
    former: "",
    /** The machines that do not answer. */
    silent: "",
    /** The machines whose members do not vote yet. */
    learners: "",
    /** The machines whose members fail to list the alarms. */
    unlisted: "",
    onStatus(_machine: string): void {},
  };
  const reboot = (id: string) => world.put(Link, id, { nodePublicKey: crypto.randomUUID() });
  const configure = (text: string): void => {
    const redactedCurrentMachineConfig = `version: v1alpha1\n${text}\n`;
    for (const id of planes) {
      world.put(ClusterMachineConfigStatus, id, { redactedCurrentMachineConfig });
    }
  };
  configure("");
  for (const id of planes) {
    world.put(Machine, id, { managementAddress: id });
    world.put(ClusterMachineStatus, id, { ready: true }, { [ANNOTATION_ETCD_HEALTH]: "healthy" });
    world.edit(ClusterMachineStatus, id, { labels: { [LABEL_CONNECTED]: "" } });
    reboot(id);
  }
  const talos: SurveyPort = {
    etcdMembers: () =>
      Promise.resolve(
        [...planes].filter((id) => !etcd.former.includes(id)).map((id) => ({
          ...fakeMember(id),
          isLearner: etcd.learners.includes(id),
        })),
      ),
    etcdStatus: ({ machineId }) => {
      etcd.onStatus(machineId);
      if (etcd.silent.includes(machineId)) {
        return Promise.reject(new CodedError("unavailable", "No answer"));
      }
      return Promise.resolve({
        memberId: fakeMember(machineId).id,
        leader: etcd.leader,
        isLearner: false,
        errors: etcd.alarms.map(({ type }) => type),
        alarms: etcd.unlisted.includes(machineId) ? undefined : [...etcd.alarms],
        databaseBytes: etcd.sizes[machineId] ?? 0,
        databaseInUseBytes: etcd.inUse,
      });
    },
  };
  const controller = etcdDatabaseStatusController({ talos, clock: world.ports.clock });
  return {
    world,
    etcd,
    talos,
    reboot,
    setQuota: (bytes: number) =>
      configure(`cluster: {etcd: {extraArgs: {quota-backend-bytes: "${bytes}"}}}`),
    poll: () => reconcile(world, controller, EtcdDatabaseStatus, "c"),
  };
}

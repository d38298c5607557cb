// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for control planes that neither a reboot nor a replacement repairs. @module */

import { isEtcdRunning } from "../../../controllers/safety/etcd/etcd_health.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { manualRemedy, NO_LOSS, type Remedy } from "../../../resources/reasons/remedy.ts";
import { hasQuorumWithout, isPoweredOff, listVoters } from "../fleet/quorum.ts";
import { isConnected, type Row } from "../fleet/row.ts";
import { namesOf, type Situation } from "./situation.ts";

/** For members whose etcd runs without a leader, although enough others run too. */
export function reconnectEtcd({ reader, cluster, machines }: Situation): Remedy[] {
  const seesNoLeader = ({ id }: Row): boolean => {
    const member = peekResource(reader, ClusterMachineStatus, id);
    return member !== undefined && isEtcdRunning(member) &&
      peekResource(reader, MachineDiagnosis, id)?.spec.lacksEtcdLeader === true;
  };
  const leaderless = machines.filter(seesNoLeader);
  if (leaderless.length === 0) return [];
  const voters = listVoters(reader, cluster).map(({ machine }) => machine);
  if (voters.length > 1 && voters.every((one) => isConnected(one) && seesNoLeader(one))) {
    const description = `Restore the network between ${namesOf(...voters)} (TCP port 2380). ` +
      "etcd runs on each of them, but they elect no leader.";
    return [manualRemedy(description, "restoreNetwork", NO_LOSS, voters)];
  }
  return leaderless.filter((machine) => hasQuorumWithout(reader, machine)).map((machine) => {
    const name = namesOf(machine);
    const description =
      `Restore the network between ${name} and the other control planes (TCP port 2380). ` +
      "They have a quorum, and its etcd runs but does not see their leader.";
    return manualRemedy(description, "restoreNetwork", NO_LOSS, [machine]);
  });
}

/** The only control plane cannot be replaced, because no other machine has the data of etcd. */
export function restoreOnlyControlPlane({ reader, cluster, machines }: Situation): Remedy[] {
  const away = machines.filter((one) => !isConnected(one) && !isPoweredOff(one));
  if (away.length === 0) return [];
  const [only, ...others] = listVoters(reader, cluster).map(({ machine }) => machine);
  if (only === undefined || others.length > 0 || away.every(({ id }) => id !== only.id)) return [];
  const backupMs = instantMs(peekResource(reader, EtcdBackupStatus, cluster)?.spec.lastBackupTime);
  if (backupMs === 0) return [];
  const name = namesOf(only);
  const description = `If ${name} is lost for good, restore the last backup of etcd, ` +
    'as "Restore onto other machines" in the manual describes.';
  const loses = `all writes after ${printTime(backupMs)}, and the local volumes of ${name}`;
  return [manualRemedy(description, "manual", { loss: "data", loses }, [only])];
}

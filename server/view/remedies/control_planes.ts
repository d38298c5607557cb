// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedy for a cluster that has lost its only control plane. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { manualRemedy, type Remedy } from "../../../resources/reasons/remedy.ts";
import { isPoweredOff, listVoters } from "../fleet/quorum.ts";
import { isConnected } from "../fleet/row.ts";
import { namesOf, type Situation } from "./situation.ts";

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

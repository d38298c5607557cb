// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports etcd's members, sizes and alarms. @module */

import { EtcdAlarmSchema, EtcdDatabaseSchema } from "../../../proto/gen/batuta/etcd_database_pb.ts";
import { create } from "@bufbuild/protobuf";
import { isMemberOn, type LiveCluster, silentMembersOf } from "../live_cluster.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import {
  type CheckLine,
  lineOfReason,
  linesOf,
  NEEDS_ADMIN,
  notChecked,
  onEachNode,
} from "../report.ts";
import { configuredQuotaOf } from "../../../controllers/safety/etcd/database_size.ts";
import {
  describeSizes,
  findDatabaseProblem,
} from "../../../controllers/safety/etcd/database_status.ts";
import { memberHex, memberName } from "../../../controllers/safety/etcd/survey.ts";
import { formatSize } from "../../../lib/lang/size.ts";

export function reportEtcd(cluster: LiveCluster): readonly CheckLine[] {
  const { etcd, controlPlanes, isAdmin } = cluster;
  if (typeof etcd === "string") {
    return controlPlanes.length === 0
      ? [notChecked("size and alarms", etcd)]
      : [lineOfReason("serious", CheckReason.EtcdUnavailable(etcd))];
  }
  const statuses = [...etcd.statuses?.values() ?? []];
  const nodeOf = (id: bigint): string => etcd.alive.get(id)?.machineId ?? "";
  const databases = statuses.map(({ memberId, databaseBytes = 0, databaseInUseBytes = 0 }) => {
    const machine = nodeOf(memberId);
    const quotaBytes = configuredQuotaOf(
      controlPlanes.find(({ name }) => name === machine)?.config ?? "",
    );
    return create(EtcdDatabaseSchema, {
      machine,
      sizeBytes: databaseBytes,
      inUseBytes: databaseInUseBytes,
      quotaBytes,
    });
  });
  const alarms = statuses.find((each) => each.alarms)?.alarms?.map(({ memberId, type }) =>
    create(EtcdAlarmSchema, { type, member: memberHex(memberId), machine: nodeOf(memberId) })
  );
  const problem = findDatabaseProblem({
    databases: isAdmin ? databases : [],
    alarms: alarms ?? [],
  });
  const [largest] = databases.toSorted((a, b) => b.sizeBytes - a.sizeBytes);
  const size = largest &&
    (isAdmin
      ? describeSizes(largest)
      : `the database on ${largest.machine} takes ${formatSize(largest.sizeBytes)}`);
  const silent = controlPlanes.filter(({ name }) =>
    !databases.some(({ machine }) => machine === name)
  );
  const lost = silentMembersOf(cluster).filter((member) =>
    !silent.some((node) => isMemberOn(member, node))
  );
  return [
    ...lost.map((member) =>
      lineOfReason(
        "serious",
        CheckReason.EtcdMemberDown(
          `the member ${memberName(member)} does not answer`,
        ),
      )
    ),
    ...onEachNode(
      silent,
      () => linesOf("serious", "EtcdMemberDown", "etcd does not answer, or sees no leader"),
    ),
    ...problem ? [lineOfReason("serious", problem)] : linesOf("info", "EtcdSize", size),
    ...isAdmin ? [] : [notChecked("the quota", NEEDS_ADMIN)],
    ...alarms === undefined ? [notChecked("alarms", "no member has listed them")] : [],
    ...alarms?.length === 0 ? linesOf("ok", "Passed", "etcd has no alarm") : [],
  ];
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the etcd members that have no machine as an EtcdAuditResult, for Omni API clients.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { EtcdAuditResult, EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { ANNOTATION_ETCD_STRAYS, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { describeOrphanedMembers } from "./audit_plan.ts";

export function etcdAuditResultController(): Controller {
  return defineController({
    name: "etcd.EtcdAuditResultController",
    primary: EtcdRoster,
    output: EtcdAuditResult,
    outputId: ({ metadata }) => metadata.labels[LABEL_CLUSTER] ?? metadata.id,
    keepsPrimary: false,
    plan: ({ metadata: { labels }, spec: { members, removed } }): Plan<typeof EtcdAuditResult> => {
      const found = members.filter(({ reason }) => reason !== "").map(({ id }) => id);
      return {
        kind: "write",
        spec: { etcdMemberIds: [...removed, ...found].map((id) => BigInt(`0x${id}`)) },
        labels,
        annotations: found.length === 0
          ? {}
          : { [ANNOTATION_ETCD_STRAYS]: describeOrphanedMembers(members) },
      };
    },
  });
}

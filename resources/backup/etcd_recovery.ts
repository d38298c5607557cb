// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { EtcdRecoverySpecSchema } from "../../proto/gen/batuta/recovery_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../fates.ts";
import { OF_CLUSTER } from "../rights.ts";

const reader = readBy("backup.EtcdRecoveryStatusController");

/**
 * Asks to replace the etcd of a cluster; the ID is the cluster's name. It is not stored: a request
 * that was not answered must not wipe machines at some later start of the server.
 */
export const EtcdRecovery = defineResource({
  type: "EtcdRecoveries.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: EtcdRecoverySpecSchema,
  writer: "clients",
  rights: { ...OF_CLUSTER, write: "Admin" },
  access: writable(EtcdRecoverySpecSchema, {
    reader,
    fields: {
      request: reader,
      snapshot: reader,
      source: reader,
      without: reader,
      dryRun: reader,
      noCopy: reader,
    },
  }),
  ephemeral: true,
});

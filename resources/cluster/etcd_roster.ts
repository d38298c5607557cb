// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { EtcdRosterSpecSchema } from "../../proto/gen/batuta/membership_pb.ts";
import { OF_SET } from "../rights.ts";

/** The members of a cluster's etcd and the machine of each; the ID is that of the control plane's set. */
export const EtcdRoster = defineResource({
  type: "EtcdRosters.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdRosterSpecSchema,
  writer: "controller",
  rights: OF_SET,
  access: "readOnly",
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MemberSpecSchema } from "../../proto/gen/talos/resource/etcd_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The machine's member of etcd; the ID ends in `local`. */
export const TalosEtcdMember = defineResource({
  type: "EtcdMembers.etcd.talos.dev",
  namespace: "talos-mirror",
  schema: MemberSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Member ID", jsonPath: "{.memberID}" }],
  },
});

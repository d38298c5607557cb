// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NodenameSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The machine's node name in Kubernetes; the ID ends in `nodename`. */
export const TalosNodename = defineResource({
  type: "Nodenames.kubernetes.talos.dev",
  namespace: "talos-mirror",
  schema: NodenameSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Nodename", jsonPath: "{.nodename}" }],
  },
});

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The ControllerWait resource, which says why a controller is waiting on a resource. `batuta ctl
 * explain` shows it.
 *
 * @module
 */

import { defineResource } from "../../lib/cosi/resource.ts";
import { ControllerWaitSpecSchema } from "../../proto/gen/batuta/engine_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** On a ControllerWait: the type of the resource that the controller waits on. */
export const LABEL_ITEM_TYPE = "batuta.altlinux.org/item-type";
/** On a ControllerWait: the ID of the resource that the controller waits on. */
export const LABEL_ITEM_ID = "batuta.altlinux.org/item-id";
/** On every wait. Releases before 0.5 also listed waits in the state `declined`, without it. */
export const LABEL_OPEN_WAIT = "batuta.altlinux.org/open";

/** The reason why a controller waits on a resource; the ID is `<controller>/<resource ID>`. */
export const ControllerWait = defineResource({
  type: "ControllerWaits.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ControllerWaitSpecSchema,
  writer: "server/start/engine_status.ts",
  permissions: { ...OF_SERVER, cluster: { by: "item", may: "read" } },
  access: "readOnly",
  display: {
    aliases: ["wait", "waits"],
    printColumns: [
      { name: "State", jsonPath: "{.state}" },
      { name: "Severity", jsonPath: "{.severity}" },
      { name: "Code", jsonPath: "{.code}" },
      { name: "Attempts", jsonPath: "{.attempts}" },
      { name: "Reason", jsonPath: "{.reason}" },
    ],
  },
  ephemeral: true,
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ChangePageSpecSchema } from "../../proto/gen/batuta/history_pb.ts";

/**
 * A page of the change history: client writes with the content before and after. The ID is the
 * number of the first change.
 */
export const ChangePage = defineResource({
  type: "ChangePages.batuta.altlinux.org",
  namespace: "default",
  schema: ChangePageSpecSchema,
  writer: "server/changes/history/change_history.ts",
  access: "hidden",
  display: { sensitive: true },
});

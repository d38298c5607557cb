// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored writes of a staged change. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { StagedWritesSpecSchema } from "../../proto/gen/batuta/staged_upgrade_pb.ts";

/** What the StagedUpgradeConfig with the same ID writes to each cluster, and what that replaces. */
export const StagedWrites = defineResource({
  type: "StagedWrites.batuta.altlinux.org",
  namespace: "default",
  schema: StagedWritesSpecSchema,
  writer: "server/services/staged_upgrades/service.ts",
  access: "hidden",
  display: { sensitive: true },
});

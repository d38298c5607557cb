// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the operations that are in progress in a cluster. @module */

import { create } from "@bufbuild/protobuf";
import { type Operation, OperationSchema } from "../../../proto/gen/batuta/progress_pb.ts";
import { restoreOperation, rotationOperation } from "./control_plane.ts";
import { joinOperation, leaveOperation } from "./membership.ts";
import type { ProgressFacts } from "./operation.ts";
import { kubernetesOperation, manifestOperation, talosOperation } from "./upgrades.ts";

/** The cluster's operations. An operation that others wait for comes first. */
export function listOperations(facts: ProgressFacts): Operation[] {
  const sources = facts.cluster.metadata.phase === "tearingDown" ? [leaveOperation] : [
    restoreOperation,
    joinOperation,
    leaveOperation,
    rotationOperation,
    talosOperation,
    kubernetesOperation,
    manifestOperation,
  ];
  return sources.flatMap((operationOf) => operationOf(facts) ?? []).map((draft) =>
    create(OperationSchema, draft)
  );
}

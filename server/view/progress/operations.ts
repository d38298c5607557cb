// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the operations that are in progress in a cluster. @module */

import { create } from "@bufbuild/protobuf";
import { type Operation, OperationSchema } from "../../../proto/gen/batuta/progress_pb.ts";
import { configOperations } from "./configs.ts";
import { restoreOperation, rotationOperation } from "./control_plane.ts";
import { joinOperation, leaveOperation } from "./membership.ts";
import type { OperationDraft, ProgressFacts } from "./operation.ts";
import { rebootOperation } from "./reboots.ts";
import { kubernetesOperation, manifestOperation, talosOperation } from "./upgrades.ts";

function complete(...drafts: (OperationDraft | undefined)[]): Operation[] {
  return drafts.flatMap((draft) => draft ? create(OperationSchema, draft) : []);
}

/** The cluster's operations. An operation that others wait for comes first. */
export function listOperations(
  facts: ProgressFacts,
): Operation[] {
  if (facts.cluster.metadata.phase === "tearingDown") return complete(leaveOperation(facts));
  const others = complete(
    ...[
      restoreOperation,
      joinOperation,
      leaveOperation,
      rotationOperation,
      talosOperation,
      kubernetesOperation,
      manifestOperation,
    ].map((operationOf) => operationOf(facts)),
  );
  return [...others, ...complete(...configOperations(facts, others), rebootOperation(facts))];
}

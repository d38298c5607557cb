// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows the server's view of a cluster's operations. @module */

import { fromBinary } from "@bufbuild/protobuf";
import {
  type ClusterProgress,
  ClusterProgressSchema,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useAnswer } from "../../core/hooks/topic.ts";

/** Follows the progress of a cluster. */
export function useProgress(id: string | undefined): Remote<ClusterProgress> {
  return useAnswer(
    id === undefined ? undefined : { case: "progress", value: id },
    (one) => one.case === "progress" ? fromBinary(ClusterProgressSchema, one.value) : undefined,
  );
}

/** Whether a cluster has its desired state, so that "Why?" has nothing to explain. */
export function isSettled(progress: ClusterProgress | undefined): boolean {
  return progress === undefined ||
    progress.blockers.every(({ kind }) => kind === Blocker.RECONCILE) &&
      progress.operations.every(({ phase }) => phase === "watching");
}

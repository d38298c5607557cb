// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import {
  type ClusterProgress,
  ClusterProgressSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useAnswer } from "../../core/hooks/topic.ts";

/** Follows the progress of a cluster. */
export function useProgress(id: string): Remote<ClusterProgress> {
  return useAnswer(
    { case: "progress", value: id },
    (one) => one.case === "progress" ? fromBinary(ClusterProgressSchema, one.value) : undefined,
  );
}

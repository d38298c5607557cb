// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import {
  type ClusterProgress,
  ClusterProgressSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useTopic } from "../../core/hooks/topic.ts";

/** Follows the progress of a cluster. */
export function useProgress(id: string): Remote<ClusterProgress> {
  return useTopic({
    name: `progress ${id}`,
    what: { case: "progress", value: id },
    begin() {
      let last: Uint8Array = new Uint8Array();
      return {
        take: (content) => void (content.case === "progress" && (last = content.value)),
        value: () => fromBinary(ClusterProgressSchema, last),
      };
    },
  });
}

// SPDX-License-Identifier: AGPL-3.0-or-later

import { fromBinary } from "@bufbuild/protobuf";
import { type Report, ReportSchema } from "../../../proto/gen/batuta/usage_pb.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useAnswer } from "../../core/hooks/topic.ts";

/** Follows the usage of a cluster or a machine. Subscribes to nothing if the ID is empty. */
export function useUsage(kind: "cluster" | "machine", id: string): Remote<Report> {
  return useAnswer(
    id === "" ? undefined : { case: "usage", value: { of: { case: kind, value: id } } },
    (one) => one.case === "usage" ? fromBinary(ReportSchema, one.value) : undefined,
  );
}

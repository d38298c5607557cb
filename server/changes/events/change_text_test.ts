// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { eventOfChange } from "./change_text.ts";

Deno.test("a drain request reads as what the user asked for", () => {
  const { type, schema } = DisruptionRequest;
  const textOf = (outOfService?: { reason: string; isReturning?: boolean }): string => {
    const spec = create(schema, { purpose: DisruptionPurpose.DRAIN, outOfService });
    const after = { protoSpec: toBinary(schema, spec) };
    const change = create(PastChangeSchema, { type, id: crypto.randomUUID(), actor: "ann", after });
    return eventOfChange(change, () => "worker-1").text;
  };
  const reason = "new\ndisk";
  deepStrictEqual([textOf(), textOf({ reason }), textOf({ reason, isReturning: true })], [
    "ann requested a drain of worker-1",
    "ann took worker-1 out of service: new disk",
    "ann returned worker-1 to service",
  ]);
});

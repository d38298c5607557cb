// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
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
    "ann requested the return of worker-1 to service",
  ]);
});

Deno.test("a replacement names the machine and its successor", () => {
  const [id, spare] = [crypto.randomUUID(), crypto.randomUUID()];
  const textOf = (...values: (string | undefined)[]): string => {
    const [before, after] = values.map((value) => ({
      annotations: value === undefined ? {} : { [ANNOTATION_REPLACE]: value },
    }));
    const fields = { type: MachineSetNode.type, id, actor: "ann", verb: "updated", before, after };
    return eventOfChange(create(PastChangeSchema, fields), (it) => it === id ? "old" : "new").text;
  };
  deepStrictEqual([textOf(undefined, spare), textOf(undefined, ""), textOf(spare, undefined)], [
    "ann requested the replacement of old by new",
    "ann requested the replacement of old by a machine of its class",
    "ann canceled the replacement of old",
  ]);
});

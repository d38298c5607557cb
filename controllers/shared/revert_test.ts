// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { PastChangeSchema } from "../../proto/gen/batuta/history_pb.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../resources/labels.ts";
import { annotationsBefore } from "./revert.ts";

type Pairs = Record<string, string>;

Deno.test("annotationsBefore() changes a cluster's lock only if the reverted change did", () => {
  const lock = { [ANNOTATION_CLUSTER_LOCKED]: "" };
  const restored = (before: Pairs, after: Pairs, annotations: Pairs) =>
    annotationsBefore(
      create(PastChangeSchema, { before: { annotations: before }, after: { annotations: after } }),
      { annotations },
    );
  deepStrictEqual(restored({ a: "1" }, { a: "2" }, { a: "2", ...lock }), { a: "1", ...lock });
  deepStrictEqual(restored(lock, { a: "2", ...lock }, { a: "2" }), {});
  deepStrictEqual(restored({}, lock, lock), {});
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create, fromBinary } from "@bufbuild/protobuf";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { ResourceSchema } from "../../../proto/gen/cosi/resource_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { expandRevert } from "./revert.ts";

Deno.test("a revert leaves out a misspelled key, because the server would refuse it", async () => {
  const valid = { "batuta.altlinux.org/health-checks": "longhorn", team: "a" };
  const annotations = { ...valid, "batuta.altlinux.org/drian": "none" };
  const change = create(PastChangeSchema, {
    type: Cluster.type,
    id: "a",
    before: { annotations },
    after: {},
  });
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, Cluster, { id: "a", spec: {} });
  const { changes, notes } = expandRevert(state, change);
  deepStrictEqual(
    [{
      ...fromBinary(ResourceSchema, changes[0]?.resource ?? new Uint8Array()).metadata
        ?.annotations,
    }, notes?.length],
    [valid, 1],
  );
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, fail } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { reviewDifferences } from "./review.ts";

Deno.test("a commit with more than 10,000 changes is held with GitLimitExceeded", async () => {
  const unused = () => fail("nothing is planned or written");
  const resource = draftOf(Cluster, newMetadata(Cluster, "a"), { spec: {} });
  const changes = Array.from({ length: 10_001 }, () => ({ verb: "create" as const, resource }));
  const { allowed, differences } = await reviewDifferences(
    {
      state: createState({ store: openMemoryStore() }, []),
      changes: { roleOf: unused, plan: unused, apply: unused, write: unused, audit: unused },
    },
    [{ type: Cluster.type, id: "a", file: "a.yaml", changes }],
    { commit: "c", pause: undefined, allowDestructive: true, confirmations: [] },
    { account: undefined, purpose: "", signal: new AbortController().signal },
  );
  deepStrictEqual([allowed, differences[0]?.hold?.reason.code], [[], "GitLimitExceeded"]);
});

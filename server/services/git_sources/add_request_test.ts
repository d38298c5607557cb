// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { AddGitSourceRequestSchema } from "../../../proto/gen/batuta/git_source_pb.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { readAddRequest } from "./add_request.ts";

Deno.test("a new token keeps the age key of a source, unless the git server changes", async () => {
  const state = await openState({ store: openMemoryStore() });
  await using _ = { [Symbol.asyncDispose]: () => state.close() };
  const read = (url: string, credentials: { password: string; ageKey?: string }) =>
    readAddRequest(
      state,
      create(AddGitSourceRequestSchema, {
        name: "a",
        replace: true,
        settings: { url },
        credentials,
      }),
    );
  const { spec } = read("https://git.test/a", { password: "old", ageKey: "key" });
  await putResource(state, GitSource, { id: "a", spec });
  deepStrictEqual(
    ["https://git.test/b", "https://other.test/a"].map((url) =>
      read(url, { password: "new" }).spec.ageKeySecret
    ),
    ["git.a.age-key", ""],
  );
});

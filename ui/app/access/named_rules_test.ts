// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import { create, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { createApi } from "../../core/connection/api.ts";
import { toWire } from "../../core/preview/documents.ts";
import { creation } from "../../core/preview/steps.ts";
import { deletionNotes } from "./named_rules.ts";

Deno.test("the deletion of an account names the git sources that run as it", async () => {
  const { output } = State.method.list;
  const api = createApi(async function* (path) {
    if (path.endsWith("/Get")) throw new CodedError("notFound", "There is no policy");
    for (const [id, name] of [["fleet", "gitops"], ["other", "ann@example.org"]] as const) {
      const { after } = creation(GitSource, id, { spec: { runAs: { name } } });
      yield toBinary(output, create(output, after && { resource: toWire(GitSource, after) }));
    }
  });
  deepStrictEqual(await deletionNotes(api, "GitOps"), [
    "Git source fleet runs as this account, and stops until it gets another.",
  ]);
});

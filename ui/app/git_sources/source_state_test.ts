// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { doesNotMatch, strictEqual } from "node:assert/strict";
import { GitSourceInfoSchema } from "../../../proto/gen/batuta/git_source_pb.ts";
import { sourceOf } from "./source_state.ts";

Deno.test("a refused key or a changed host key offers the source's form instead of a command", () => {
  const cases = [
    ["GitAccessDenied", "Edit the credentials"],
    ["GitSecretMissing", "Edit the credentials"],
    ["GitHostKeyChanged", "Edit the host keys"],
    ["GitAccountMissing", "Edit the account"],
    ["", undefined],
  ] as const;
  for (const [code, label] of cases) {
    const { edit, nextStep } = sourceOf(create(GitSourceInfoSchema, { status: { code } }));
    strictEqual(edit?.label, label);
    doesNotMatch(nextStep, /ctl|--/);
  }
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { document, risksOf } from "./testing.ts";

const volume = (name: string) => document("UserVolumeConfig", `name: ${name}`);
const SERVICE = document("ExtensionServiceConfig", "name: tailscale, environment: [A=b]");

Deno.test("removing or renaming a volume or an extension's configuration is a risk", () => {
  for (const after of [[], [volume("other")]]) {
    match(risksOf([volume("data")], after), /^doubtful: the UserVolumeConfig "data" is removed.*$/);
  }
  match(risksOf([SERVICE], []), /^doubtful: the extension service "tailscale" loses.*$/);
});

Deno.test("adding a document, rolling it back, or joining without it is no risk", () => {
  const both = [volume("data"), SERVICE];
  strictEqual(risksOf([], both), "");
  strictEqual(risksOf(both, [], { isRollback: true }), "");
  strictEqual(risksOf(both, [], { volumes: undefined }), "");
});

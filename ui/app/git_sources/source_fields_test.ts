// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  GitSourceInfoSchema,
  GitUpgradeSettingsSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { commandOf, fieldsOf, mergedRequestOf, requestOf, urlErrorOf } from "./source_fields.ts";
import { sourceOf } from "./source_state.ts";

const SETTINGS = {
  ...{ url: "git@git.example.com:fleet.git", ref: "main", path: "a/b", account: "gitops", ca: "" },
  planners: ["plans"],
  ...{ intervalSeconds: 90, allowDestructive: true, hostKeys: ["ssh-ed25519 SHA256:a"] },
  ...{ include: [], exclude: ["charts/", "*.tpl.yaml"] },
  upgrades: create(GitUpgradeSettingsSchema, {
    strategy: "staged",
    waves: ["a=b,c in (d,e)", "50%"],
  }),
};
const SOURCE = sourceOf(create(GitSourceInfoSchema, { name: "fleet", settings: SETTINGS }));

Deno.test("an edit keeps the settings and credentials of a source", () => {
  const request = requestOf(fieldsOf(SOURCE, true), SOURCE);
  deepStrictEqual([request.settings, request.credentials], [SETTINGS, {}]);
  match(commandOf(request), / --replace --keep-credentials$/);
  match(commandOf(request), / --upgrades staged --waves 'a=b&c in \(d,e\),50%' /);
});

Deno.test("an edit keeps no credentials for another URL", () => {
  const fields = { ...fieldsOf(SOURCE, true), url: "git@example.org:a", sshPrivateKey: "key" };
  const { keepCredentials, credentials } = requestOf(fields, SOURCE);
  deepStrictEqual([keepCredentials, credentials], [false, { sshPrivateKey: "key" }]);
});

Deno.test("an edit sends no account to a server without accounts", () => {
  strictEqual(requestOf(fieldsOf(SOURCE, false), SOURCE).settings.account, "");
});

Deno.test("a URL with credentials is refused", () => {
  const isRefused = (url: string) => Boolean(urlErrorOf({ ...fieldsOf(undefined, true), url }));
  const refused = [" HTTPS://token@example.org/a", "https://a:b@example.org", "ssh://a:b@c/d"];
  const accepted = ["https://example.org/a@b", "ssh://git@example.org:22/a", SETTINGS.url];
  deepStrictEqual([...refused, ...accepted].filter(isRefused), refused);
});

Deno.test("typed credentials do not go to a URL that another user has set meanwhile", () => {
  const at = (url: string) =>
    sourceOf(create(GitSourceInfoSchema, { name: "a", settings: { url } }));
  const opened = fieldsOf(at("https://one.example/a.git"), false);
  const problemsOf = (edits: Partial<typeof opened>) =>
    mergedRequestOf(opened, { ...opened, ...edits }, at("https://two.example/a.git"), false)
      .problems.length;
  deepStrictEqual([
    problemsOf({ path: "b" }),
    problemsOf({ keepCredentials: false, password: "token" }),
  ], [0, 1]);
});

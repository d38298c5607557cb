// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { rejects, strictEqual } from "node:assert/strict";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret, secretId } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_SECRETS } from "../../../resources/labels.ts";
import { startFixture } from "../world/fixture.ts";
import { IN_CLUSTER } from "../world/user.ts";

const patchWith = (secret: string): string =>
  `machine: {registries: {config: {example.org: {auth: {username: a, password: "$(secret:${secret})"}}}}}`;

Deno.test("patch create and edit list the secrets that a patch refers to", async () => {
  await using fixture = await startFixture({});
  const { state } = fixture.world;
  for (const name of ["old", "new"]) {
    await putResource(state, ConfigSecret, {
      id: secretId("one", name),
      labels: IN_CLUSTER,
      spec: { value: `${name}-password` },
    });
  }
  const listed = () =>
    peekResource(state, ConfigPatch, "500-registry-one")?.metadata.annotations[ANNOTATION_SECRETS];
  await fixture.patch("registry", patchWith("old"));
  strictEqual(listed(), "old");
  await fixture.ctl("patch edit 500-registry-one -f FILE", patchWith("new"));
  strictEqual(listed(), "new");
  await rejects(fixture.patch("other", patchWith("typo")), /"typo", which the cluster lacks/);
});

// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Omni's Terraform provider under OpenTofu, against a server from plain "batuta init".

import { resolve } from "node:path";
import { hasProgram } from "../support/lab_server.ts";
import { startDefaultSite } from "./default_site.ts";
import { livesWithTerraform } from "./terraform_life.ts";
import { managesResources } from "./terraform_resources.ts";

const PROVIDER = Deno.env.get("BATUTA_TEST_TERRAFORM_PROVIDER") ?? "";

Deno.test("OpenTofu manages a cluster (needs tofu and BATUTA_TEST_TERRAFORM_PROVIDER)", {
  ignore: PROVIDER === "" || !hasProgram("tofu", "version"),
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startDefaultSite(cleanup);
  await managesResources(site, resolve(PROVIDER));
  await livesWithTerraform(site, resolve(PROVIDER));
});

// SPDX-License-Identifier: AGPL-3.0-or-later

// Talos's own code validates the site settings in the form of each version contract.

import { deepStrictEqual, ok } from "node:assert/strict";
import { parseContract } from "../../talos/config/contract.ts";
import { withServerDocuments } from "../../talos/config/partial_config.ts";
import { siteDocuments } from "../../talos/config/site.ts";
import { configAtSite, exampleSite, SITE_SECRETS } from "../../talos/config/testing_site.ts";
import { hasProgram } from "../support/lab_server.ts";
import { askMachinery, buildMachinery } from "./machinery.ts";

const SITE = await exampleSite();
const build = await buildMachinery();

/** For each version: a complete configuration, and that of a machine in maintenance mode. */
async function configsOf(versions: readonly string[]): Promise<string[]> {
  const configs: string[] = [];
  for (const version of versions) {
    const documents = siteDocuments(SITE, parseContract(version));
    configs.push(
      await configAtSite(SITE, version),
      withServerDocuments("", documents, SITE_SECRETS),
    );
  }
  return configs.filter((config) => config !== "");
}

Deno.test("talosctl validates the site settings up to Talos 1.12 (needs talosctl)", {
  ignore: !hasProgram("talosctl", "help"),
}, async () => {
  const path = await Deno.makeTempFile();
  try {
    for (const config of await configsOf(["v1.7", "v1.11", "v1.12"])) {
      await Deno.writeTextFile(path, config);
      const args = ["validate", "--mode=metal", `--config=${path}`];
      const { success, stderr } = await new Deno.Command("talosctl", { args }).output();
      ok(success, new TextDecoder().decode(stderr));
    }
  } finally {
    await Deno.remove(path);
  }
});

Deno.test("Talos's library validates the site settings of Talos 1.12 to 1.14 (needs go)", {
  ignore: build.program === undefined,
}, async () => {
  ok(build.program);
  const configs = await configsOf(["v1.12", "v1.13", "v1.14"]);
  const answers = await askMachinery(
    build.program,
    configs.map((base) => ({ config: "site", base, mode: "cloud" })),
  );
  deepStrictEqual(
    answers.map((each) => each.generateError ?? each.loadError ?? each.validationError),
    configs.map(() => undefined),
  );
});

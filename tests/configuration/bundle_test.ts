// SPDX-License-Identifier: AGPL-3.0-or-later

// Round-trips secrets bundles that Talos's own library generates.

import assert from "node:assert/strict";
import { bundleFromYaml, bundleToYaml } from "../../talos/config/secrets/bundle.ts";
import { buildMachinery, makeTalosBundle } from "./machinery.ts";

const { program = "", reason } = await buildMachinery();

Deno.test({
  name: `bundleToYaml() reproduces Talos's bundles${reason ? ` (skipped: ${reason})` : ""}`,
  ignore: reason !== undefined,
  async fn() {
    for (const contract of ["v1.2", "v1.6", "v1.13", "v1.14"]) {
      const text = await makeTalosBundle(program, contract);
      assert.equal(bundleToYaml(bundleFromYaml(text)), text, contract);
    }
  },
});

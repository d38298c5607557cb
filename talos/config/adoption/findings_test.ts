// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { findBootConfig } from "./findings.ts";

Deno.test("findBootConfig() warns of user data and talos.config, without the URL", () => {
  match(findBootConfig({ platform: "nocloud" }).join(), /user data of platform nocloud/);
  const [note = ""] = findBootConfig({
    platform: "metal",
    cmdline: "a talos.config=https://u:p@h",
  });
  match(note, /^if the kernel argument talos.config has [^@]*$/);
  for (const cmdline of ["", "talos.config=none", "talos.config.early=abc"]) {
    deepStrictEqual(findBootConfig({ platform: "metal", cmdline }), []);
  }
});

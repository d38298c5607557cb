// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { DISTRIBUTIONS } from "../distribution.ts";
import { installerTemplateOf } from "./installer.ts";

Deno.test("ALT Orchestra names its installers by platform and Secure Boot", () => {
  const { alt, talos } = DISTRIBUTIONS;
  const fields = { Host: "f", Platform: "metal", Schematic: "abc", Version: "11.0" };
  deepStrictEqual(
    [false, true].map((SecureBoot) =>
      installerTemplateOf(alt.installerImage)?.({ ...fields, SecureBoot })
    ),
    [
      "f/alt-orchestra-metal-installer/abc:v11.0",
      "f/alt-orchestra-metal-installer-secureboot/abc:v11.0",
    ],
  );
  strictEqual(installerTemplateOf(talos.installerImage), undefined);
});

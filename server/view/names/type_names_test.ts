// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { suggestTypes } from "./type_names.ts";

Deno.test("suggestTypes() finds the type behind a typo, a separator or a part of its name", () => {
  const definitions = CATALOGUE.map(({ type, display }) => ({ type, ...display }));
  const cases = {
    patches: "configpatches",
    patch: "configpatches",
    "machine-class": "machineclasses",
    clsuters: "clusters",
    "ConfigPatchs.omni.sidero.dev": "configpatches",
    nonsense: undefined,
    "": undefined,
  };
  for (const [word, expected] of Object.entries(cases)) {
    deepStrictEqual(suggestTypes(word, definitions)[0], expected, word);
  }
});

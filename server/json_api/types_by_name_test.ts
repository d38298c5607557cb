// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal } from "node:assert/strict";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { findType, pathNameOf } from "./types_by_name.ts";

Deno.test("every type has a name of its own in URLs", () => {
  deepEqual(CATALOGUE.filter((type) => findType(pathNameOf(type)) !== type).map(pathNameOf), []);
  equal(findType("Clusters"), findType("clusters.omni.sidero.dev"));
});

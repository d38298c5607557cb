// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/** Checks the Talos kinds that are copied on request against the inputs that controllers declare. */

import { deepStrictEqual } from "node:assert/strict";
import { declareControllers } from "../../scripts/declared_controllers.ts";
import { ON_REQUEST } from "../../server/sessions/kinds.ts";

Deno.test("of the kinds that are copied on request, controllers read only the security state", () => {
  const read = declareControllers().flatMap(({ mapped }) => mapped.map(({ type }) => type.type));
  deepStrictEqual([...ON_REQUEST.intersection(new Set(read))], ["SecurityStates.talos.dev"]);
});

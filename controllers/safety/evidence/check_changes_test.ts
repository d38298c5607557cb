// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listRemovedChecks } from "./check_changes.ts";

Deno.test("listRemovedChecks() names the checks that a new value lacks", () => {
  deepStrictEqual(listRemovedChecks("rook-ceph longhorn", "longhorn cloudnative-pg"), [
    "rook-ceph",
  ]);
  deepStrictEqual(listRemovedChecks("longhorn", undefined), ["longhorn"]);
  deepStrictEqual(listRemovedChecks(undefined, "longhorn"), []);
});

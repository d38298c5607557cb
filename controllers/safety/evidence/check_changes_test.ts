// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match } from "node:assert/strict";
import { adviseAddingPresets, listRemovedChecks } from "./check_changes.ts";

Deno.test("the advice to add a preset keeps the cluster's other checks", () => {
  const advise = (text?: string) => adviseAddingPresets("prod", text, ["cloudnative-pg"]);
  match(advise(), /set prod --health-checks cloudnative-pg"$/);
  for (const text of ["Rook-Ceph; longhorn,", "- rook-ceph\r\n- longhorn"]) {
    match(advise(text), /--health-checks rook-ceph,longhorn,cloudnative-pg"$/);
  }
  doesNotMatch(advise("- {preset: rook-ceph, namespace: ceph}"), /--health-checks/);
});

Deno.test("listRemovedChecks() names the checks that a new value lacks", () => {
  deepStrictEqual(listRemovedChecks("rook-ceph longhorn", "longhorn cloudnative-pg"), [
    "rook-ceph",
  ]);
  deepStrictEqual(listRemovedChecks("longhorn", undefined), ["longhorn"]);
  deepStrictEqual(listRemovedChecks(undefined, "longhorn"), []);
});

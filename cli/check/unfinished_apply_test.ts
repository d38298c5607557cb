// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { APPLY_LEASE, CORDONED } from "./apply_marks.ts";
import { reportUnfinishedApply } from "./sections/unfinished_apply.ts";

const LEASE = { metadata: { name: APPLY_LEASE.name }, spec: { holderIdentity: "ci/1" } };
const NODE = { metadata: { name: "w1", annotations: { [CORDONED]: "" } } };

Deno.test("an unfinished run is not checked as far as its marks cannot be read", async () => {
  const cases: [forbidden: string[], statuses: string[]][] = [
    [[], ["warning", "warning"]],
    [["leases"], ["warning", "notChecked"]],
    [["nodes"], ["warning", "notChecked"]],
    [["leases", "nodes"], ["notChecked"]],
  ];
  for (const [forbidden, statuses] of cases) {
    const list = (path: string) =>
      forbidden.some((kind) => path.endsWith(kind))
        ? Promise.reject(new CodedError("unavailable", "403"))
        : Promise.resolve([path === APPLY_LEASE.collection ? LEASE : NODE]);
    const lines = await reportUnfinishedApply({ list });
    assert.deepEqual(lines.map(({ status }) => status), statuses);
    if (forbidden.length > 0) assert.match(lines.at(-1)?.message ?? "", /"batuta apply".*403/);
  }
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus } from "../../../resources/cluster/control_plane.ts";
import { columnsOf } from "../../../resources/text/columns.ts";
import { createTable } from "../output/table.ts";

function cells(type: ResourceType, spec: unknown): string[] {
  return columnsOf({ ...type, ...type.display }).map(({ text }) =>
    text(spec, newMetadata(type, "a"))
  );
}

Deno.test("columnsOf() keeps the declared columns first and shows enum values by name", () => {
  const spec = { available: true, phase: 1, machines: { total: 3, healthy: 2 }, ready: false };
  deepStrictEqual(cells(ClusterStatus, spec), ["true", "scaling-up", "3", "2", "false"]);
  strictEqual(cells(ClusterStatus, { phase: 99 })[1], "99");
  strictEqual(
    cells(ControlPlaneStatus, { conditions: [{ status: 1 }, { status: 2 }] })[1],
    "ready,not-ready",
  );
});

Deno.test("createTable() removes terminal control characters from cells", () => {
  strictEqual(createTable(["a"], { bold: false }).render([["x\x1b[2J\r\ny"]]), "A\nx [2J y\n");
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, rejects, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { removeResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { beginRestoreChecks } from "../../restore/restore_checks.ts";
import { ALL, START_MS, startFleet } from "./testing_fleet.ts";

Deno.test("a pause has a reason, and ends at its time unless a restore follows it", async () => {
  await using fleet = await startFleet();
  await fleet.hold();
  const ops = await fleet.clientOf("ops@example.com", "Operator");
  await ops.create(ALL);
  const pause = (hours: number, reason = "") =>
    ops.pause({ name: "u", reason, until: timestampFromMs(START_MS + hours * 3_600_000) });
  await rejects(pause(0), /would end before/);
  await rejects(pause(1, "a\nb"), /one line/);
  await pause(2, "sale");
  const { spec } = await pause(1);
  strictEqual(spec?.message, "paused by ops@example.com until 2020-01-01T14:00:00Z: sale");
  match(await fleet.settle(1.5 * 3_600_000) ?? "", /^paused/);
  match(await fleet.settle(0.5 * 3_600_000) ?? "", /^running/);
  await pause(3);
  await fleet.restart(async () => {
    for (const id of "abc") await removeResource(fleet.state, ClusterMachine, id);
    await beginRestoreChecks(fleet.state, START_MS);
  });
  match(await fleet.settle(2 * 3_600_000) ?? "", /^paused/);
});

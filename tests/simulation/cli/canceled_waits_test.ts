// SPDX-License-Identifier: AGPL-3.0-or-later

/** A command that waits for a removal ends when somebody cancels that. @module */

import { deepStrictEqual, doesNotMatch, match } from "node:assert/strict";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { repetitions } from "../../support/full_tier.ts";
import { scenario } from "../rollouts/scenario.ts";

const COMMANDS = ["template sync -f FILE --allow-wipe", "delete machinesetnode ID"];

for (const command of repetitions(COMMANDS)) {
  scenario(`"${command}" reports that its removal was canceled`, async (fixture) => {
    const { site, world } = fixture;
    const { id } = fixture.machine("worker-1");
    const template = await fixture.ctl("template export --cluster one");
    await fixture.ctl("rollout pause one");
    let cancelMs = Infinity;
    let canceling: Promise<unknown> | undefined;
    site.onStep.push(() => {
      if (world.get(MachineSetNode, id).metadata.phase === "running") return;
      cancelMs = Math.min(cancelMs, world.nowMs + 20_000);
      if (world.nowMs < cancelMs) return;
      canceling ??= site.server?.api.machines.cancelReplacement({ machine: id });
    });
    const smaller = template.replace(new RegExp(` *- ${id}\n`), "");
    const output = await fixture.refused(`${command.replace("ID", id)} --timeout 10m`, smaller);
    await canceling;
    match(output, /was canceled, so the machine stays in its cluster/);
    doesNotMatch(output, /continues on the server/);
    deepStrictEqual(site.calls.all, []);
  });
}

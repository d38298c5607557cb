// SPDX-License-Identifier: AGPL-3.0-or-later

/** Members that return with a new mainboard, as a copy, or after their release. @module */

import { deepStrictEqual, doesNotMatch, match, ok } from "node:assert/strict";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_MACHINE } from "../../../resources/labels.ts";
import { readExample, splitCommands } from "../../support/manual_pages.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

const SMALL = { controlPlanes: 1, workers: 1, spares: 0 };

async function expectEverywhere(fixture: Fixture, name: string, text: RegExp): Promise<void> {
  const lines = ["explain", `explain ${name}`, "doctor", "cluster status one --timeout 0"];
  for (const line of lines) {
    const { output } = await fixture.attempt(line);
    match(output.replace(/\s+/g, " "), text, `${line}: ${output}`);
  }
}

Deno.test("the only control plane keeps its disk through a new mainboard, by the manual's commands", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, world } = fixture;
  const plane = fixture.machine("cp-1");
  const { member } = plane;
  fixture.replaceMainboard("cp-1");
  await fixture.wait(2);
  await expectEverywhere(fixture, "cp-1", new RegExp(`has returned as UUID ${plane.uuid}`));
  const names = new Map([["worker-1", "cp-1"], ["NEW-UUID", plane.uuid]]);
  const recipe = readExample("docs/operate/troubleshooting.md", "readmit worker-1 --as");
  for (const words of splitCommands(recipe)) {
    await fixture.ctl(words.slice(2).map((word) => names.get(word) ?? word).join(" "));
  }
  await fixture.ctl("cluster status one --wait");
  ok(world.get(ClusterMachineStatus, plane.id).spec.ready);
  deepStrictEqual([site.calls.all, plane.member], [[], member]);
});

Deno.test("a running copy is reported everywhere, and holds the wipe of the machine", async () => {
  await using fixture = await startFixture(SMALL);
  const { site } = fixture;
  const worker = fixture.machine("worker-1");
  worker.copiedUntilMs = Infinity;
  await fixture.wait(1);
  await expectEverywhere(fixture, "worker-1", /runs a copy of the disk/);
  match(await fixture.ctl("machine wipe worker-1 --no-wait"), /may have to wait/);
  await fixture.wait(5);
  ok(site.waitCodes.includes("MachineCopied"), site.timeline);
  deepStrictEqual(site.calls.to(worker, "wipe"), []);
  fixture.losses.erasable.add(worker.id);
  worker.copiedUntilMs = 0;
  await site.until("the machine is wiped", () => worker.stage === "maintenance");
  doesNotMatch(await fixture.ctl("explain"), /runs a copy/);
});

Deno.test("a running node that is added again is compared with what it runs", async () => {
  await using fixture = await startFixture(SMALL);
  const { site, site: { user }, losses } = fixture;
  const worker = fixture.machine("worker-1");
  fixture.powerOff("worker-1");
  await fixture.wait(2);
  losses.erasable.add(worker.id);
  await fixture.ctl("machine wipe worker-1 --no-wait");
  await fixture.ctl("machine release worker-1");
  await site.until("it has left", () => site.list(ClusterMachineStatus).length === 1);
  await user.put(ConfigPatch, "name", {
    labels: { [LABEL_MACHINE]: worker.id },
    spec: { data: 'apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: store-1\nauto: "off"\n' },
  });
  worker.switchOn();
  await fixture.wait(2);
  await fixture.ctl(`cluster scale one --set workers --add ${worker.id} --no-wait`);
  await site.until("the change waits", () => site.waitCodes.includes("NodeIdentityChanged"));
  doesNotMatch(worker.config?.text ?? "", /store-1/);
});

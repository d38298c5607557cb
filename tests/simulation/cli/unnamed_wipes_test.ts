// SPDX-License-Identifier: AGPL-3.0-or-later

/** Commands that must not wipe a machine which neither their line nor their plan has named. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { nextTick } from "../../../lib/base/tick.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { labelsOf, setOf } from "../world/world.ts";
import type { Answer } from "./ctl.ts";

const SET = setOf(false);
const BOTH = ["worker-1", "spare-1"];

function sized(
  machineCount: number,
): { machineAllocation: { name: string; machineCount: number } } {
  return { machineAllocation: { name: "pool", machineCount } };
}

/** One worker of a class, and a free machine. Any wipe that a test has not allowed fails it. */
async function start(annotations: Record<string, string> = {}): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 1 });
  await fixture.site.user.put(MachineClass, "pool", { spec: { matchLabels: ["pool"] } });
  await fixture.site.user.edit(MachineSet, SET, sized(1), annotations);
  await fixture.wait(0.5);
  return fixture;
}

async function expectWorkers(fixture: Fixture, names: readonly string[]): Promise<void> {
  await fixture.wait(3);
  fixture.site.expect("no unnamed machine is wiped", true);
  const staying = fixture.site.list(MachineSetNode)
    .filter(({ metadata }) => metadata.phase === "running").map(({ metadata }) => metadata.id);
  deepStrictEqual(
    BOTH.filter((name) => staying.includes(fixture.machine(name).id)),
    names,
  );
}

/** Agrees to the first question after the set has got a second worker, and to no later one. */
function agreeAfterGrowth(fixture: Fixture): Answer {
  let isFirst = true;
  return async () => {
    if (!isFirst) return "n";
    isFirst = false;
    const { metadata, spec: { $typeName: _, ...spec } } = fixture.world.get(MachineSet, SET);
    await fixture.world.state.update(
      draftOf(MachineSet, metadata, { spec: { ...spec, ...sized(2) } }),
    );
    while (!fixture.machine("spare-1").isReady) await nextTick();
    return "y";
  };
}

Deno.test("a forced apply asks again if its set has grown during the question", async () => {
  await using fixture = await start();
  using cleanup = new DisposableStack();
  const path = cleanup.adopt(Deno.makeTempFileSync({ suffix: ".yaml" }), Deno.removeSync);
  Deno.writeTextFileSync(
    path,
    `metadata: {type: ${MachineSet.type}, id: ${SET}, labels: ${
      JSON.stringify(fixture.world.get(MachineSet, SET).metadata.labels)
    }}
spec: {updatestrategy: 1, machineallocation: {name: pool, machinecount: 1}}
---
metadata: {type: ConfigPatches.omni.sidero.dev, id: env, labels: ${JSON.stringify(labelsOf(false))}}
spec: {data: 'machine: {udev: {rules: ["1"]}}'}
`,
  );
  const { outcome, output } = await fixture.run(
    ["apply", "--force", "-f", path],
    agreeAfterGrowth(fixture),
  );
  match(output, /Apply the files\?[^]*wipes 1 machine[^]*spare-1[^]*Canceled/);
  strictEqual(outcome, "failed");
  await expectWorkers(fixture, BOTH);
});

Deno.test("the deletion of a set asks again if it has grown during the question", async () => {
  await using fixture = await start();
  await fixture.ctl("cluster set one --deletion-protection off");
  const { output } = await fixture.run(["delete", "machineset", SET], agreeAfterGrowth(fixture));
  match(output, /Wipes 1 machine[^]*Wipes 2 machines[^]*Canceled/);
  await expectWorkers(fixture, BOTH);
});

const CANCELLATIONS: readonly (readonly [verb: string, Record<string, string>, size: number])[] = [
  ["wipe", {}, 2],
  ["replace", {}, 2],
  ["replace", { [ANNOTATION_MANAGED_BY_GITOPS]: "Flux" }, 1],
];

for (const [verb, annotations, size] of CANCELLATIONS) {
  Deno.test(`machine ${verb} --cancel keeps both machines in a set of size ${size}`, async () => {
    await using fixture = await start(annotations);
    const successor = fixture.machine("spare-1");
    await fixture.ctl("rollout pause");
    await fixture.ctl(`machine ${verb} worker-1 --no-wait`);
    await fixture.site.until("the successor is ready", () => successor.isReady);
    const { output } = await fixture.run(
      splitWords(`machine ${verb} worker-1 --cancel`),
      "no terminal",
    );
    await fixture.ctl("rollout resume --no-wait");
    await fixture.restartServer();
    await expectWorkers(fixture, BOTH);
    strictEqual(sizeOf(fixture.world.get(MachineSet, SET)), size);

    fixture.losses.erasable.add(successor.id);
    await fixture.ctl(/"batuta ctl (cluster scale [^"]+)"/.exec(output)?.[1] ?? output);
    await expectWorkers(fixture, ["worker-1"]);
    strictEqual(sizeOf(fixture.world.get(MachineSet, SET)), 1);
  });
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/** Workers move between machine sets without a wipe, which the fixture would report. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import type { Fixture } from "../world/fixture.ts";
import {
  BAD_KUBELET,
  expectOutput,
  fullScenario,
  has,
  push,
  scenario,
  settle,
} from "./scenario.ts";

const EXTENSIONS = `metadata:
  type: ExtensionsConfigurations.omni.sidero.dev
  id: gpu
  labels: {omni.sidero.dev/cluster: one, omni.sidero.dev/machine-set: one-gpu}
spec: {extensions: [siderolabs/iscsi-tools]}
`;

function untilIn(fixture: Fixture, set: string, name: string): Promise<void> {
  const { id } = fixture.machine(name);
  return settle(
    fixture,
    `${name} is in ${set}`,
    () => fixture.world.get(ClusterMachineStatus, id).metadata.labels[LABEL_MACHINE_SET] === set,
  );
}

async function moveToNewSet(fixture: Fixture): Promise<void> {
  await expectOutput(
    fixture,
    "machine move worker-1 --to gpu",
    /new machine set one-gpu, without a wipe/,
  );
  await untilIn(fixture, "one-gpu", "worker-1");
}

scenario(
  "a command, a template and a commit move a worker, and call no machine",
  async (fixture) => {
    const { site } = fixture;
    await moveToNewSet(fixture);
    const template = await fixture.ctl("template export --cluster one");
    match(template, new RegExp(`name: gpu\\nmachines:\\n +- ${fixture.machine("worker-1").id}`));
    const renamed = template.replace(
      "kind: Workers\nmachines",
      "kind: Workers\nname: plain\nmachines",
    );
    await expectOutput(
      fixture,
      "template sync -f FILE",
      /Moves 1 machine to the new machine set one-plain/,
      { file: renamed },
    );
    await untilIn(fixture, "one-plain", "worker-2");
    strictEqual(site.list(MachineSet).some(({ metadata }) => metadata.id === "one-workers"), false);

    await push(fixture, renamed.replace("name: gpu\n", "name: fast\n"));
    await untilIn(fixture, "one-fast", "worker-1");
    await fixture.ctl("cluster status one --wait --timeout 2m");
    deepStrictEqual(site.calls.all, []);
  },
);

fullScenario("a move back heals a machine that its new set has broken", async (fixture) => {
  const { site } = fixture;
  const [moved, isBad] = [fixture.machine("worker-1"), has("no-such-value")];
  await moveToNewSet(fixture);
  await fixture.patch("bad", BAD_KUBELET, "--set gpu");
  await site.until("it gets the patch", () => isBad(moved));
  await site.user.pause();
  await site.until("it fails", () => site.list(HealthGateFailure).length > 0);
  await expectOutput(
    fixture,
    "machine move worker-1 --to workers --no-wait",
    /^\s*-.*no-such-value/m,
  );
  await site.user.resume();
  await settle(fixture, "it loses the patch", () => !isBad(moved) && moved.isReady);
});

scenario("the patches and extensions of a set follow a move, after a question", async (fixture) => {
  const { site } = fixture;
  const moved = fixture.machine("worker-2");
  await moveToNewSet(fixture);
  await fixture.patch("label", "machine: {nodeLabels: {accelerated: x}}", "--set gpu");
  await fixture.ctl("apply -f FILE --wait", EXTENSIONS);
  deepStrictEqual(site.calls.to(moved, "configure", "reboot"), []);
  const plan = await expectOutput(
    fixture,
    "machine move worker-2 --to gpu",
    /\+.*accelerated[^]*\[reboot\] Drains 1 machine[^]*\[y\/N\]/,
    { answer: "y" },
  );
  match(plan, /extensions of 1 machine: adds siderolabs\/iscsi-tools/);
  doesNotMatch(plan, /DATA LOSS|installs Talos/);
  await settle(fixture, "it gets both", () => has("accelerated")(moved) && moved.schematic !== "");

  const { length } = site.calls.all;
  const file = EXTENSIONS.replace("siderolabs/iscsi-tools", "");
  for (const line of ["apply -f FILE", "machine reboot worker-2", "cluster upgrade one --retry"]) {
    await expectOutput(fixture, line, /\[y\/N\][^]*Canceled/, {
      file,
      answer: "n",
      outcome: "failed",
    });
  }
  await fixture.wait(1);
  strictEqual(site.calls.all.length, length);
  deepStrictEqual(site.list(ExtensionsConfiguration)[0]?.spec.extensions, [
    "siderolabs/iscsi-tools",
  ]);
});

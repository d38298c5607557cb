// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs a cluster in two racks through its commands: creation, a rolling reboot and a scale-down.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import { createWorld } from "../../lab/world.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineLabel, MachineStatus } from "../../resources/machine/machine.ts";
import { DEADLINE_MS, startTestMachine, untilInventoried } from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, TALOS_VERSION, within } from "../support/server_process.ts";

/** In the order of their IDs, so that a pick without domains would take one rack first. */
const PLACES = ["plane a", "plane a", "plane b", "worker a", "worker a", "worker a", "worker b"];
const TAINT = "batuta.altlinux.org/awaiting-drain";

Deno.test("a cluster spreads over its racks, and names the rack that holds its quorum", async () => {
  await using cleanup = new AsyncDisposableStack();
  const server = cleanup.use(await startServerProcess());
  const world = createWorld(() => Date.now());
  const run = async (line: string): Promise<string> => {
    const [code, output] = await ctl(server, ...line.split(" "));
    strictEqual(code, 0, `${line}: ${output}`);
    return output;
  };
  const machines = PLACES.map((_, at) => hardwareOf("rack", at + 1))
    .map((hardware) => cleanup.use(startTestMachine(server, world, { hardware })))
    .sort((a, b) => a.uuid < b.uuid ? -1 : 1);
  for (const [at, { uuid: id }] of machines.entries()) {
    const [use = "", rack = ""] = PLACES[at]?.split(" ") ?? [];
    await untilInventoried(server.state, id);
    await putResource(server.state, MachineLabel, { id, labels: { use, rack }, spec: {} });
    const isLabeled = async () =>
      (await findResource(server.state, MachineStatus, id))?.metadata.labels.rack === rack;
    await within(DEADLINE_MS, "the labels", isLabeled);
  }
  const placesOf = (test: (machine: typeof machines[number]) => unknown) =>
    PLACES.filter((_, at) => machines[at] && test(machines[at]));

  const warning = /he loss of rack=a costs etcd its quorum, because 2 of the 3/;
  const plan = await run(
    `cluster create one --talos ${TALOS_VERSION} --kubernetes 1.34.1 --failure-domain rack ` +
      "--control-planes 3 --control-plane-selector use=plane --workers 3 " +
      "--selector use=worker --vip 10.5.0.100 --yes",
  );
  match(plan.replace(/\s+/g, " "), warning);
  match((await ctl(server, "doctor"))[1].replace(/\s+/g, " "), warning);
  deepStrictEqual(
    placesOf(({ config }) => config?.includes("Layer2VIPConfig")),
    PLACES.slice(0, 3),
  );
  deepStrictEqual(placesOf((machine) => machine.view().stage === "maintenance"), ["worker a"]);

  // The drained worker uses up the disruption budget, so the others wait.
  const tainted = () =>
    [...world.clusters().values()].flatMap(({ nodes }) => nodes.list())
      .filter(({ metadata }) => metadata.taints.some(({ key }) => key === TAINT));
  const boots = machines.map(({ bootId }) => bootId);
  await run(`machine drain ${machines[6]?.uuid} --yes`);
  await run("cluster reboot one --set control-planes --yes --no-wait");
  await within(DEADLINE_MS, "a taint", () => Promise.resolve(tainted().length > 0));
  await run("rollout undo one/reboot --yes --no-wait");
  await within(DEADLINE_MS, "no taint", () => Promise.resolve(tainted().length === 0));
  await run(`machine uncordon ${machines[6]?.uuid}`);
  deepStrictEqual(machines.slice(3).map(({ bootId }) => bootId), boots.slice(3));

  const names = machines.map((machine) => machine.view().hostname);
  const shrinking = await run("cluster scale one --workers 2 --yes");
  deepStrictEqual(placesOf(({ calls }) => calls.get("Reset")), ["worker a"]);
  const wiped = machines.findIndex(({ calls }) => calls.get("Reset"));
  ok([names[wiped], machines[wiped]?.uuid].some((name) => name && shrinking.includes(name)));
});

// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Replaces a running server of an earlier release with this one while operations are in progress.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { APPLY_DRY_RUN } from "../../lab/api/apply.ts";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import { MachineUpgradeSpec_Step as Step } from "../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { endChild } from "../support/child_process.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { batutaCommand } from "../support/program.ts";
import { type ServerProcess, within } from "../support/server_process.ts";
import { type Site } from "../support/site.ts";
import { countReady, createLabeledCluster } from "../support/staged_fleet.ts";
import { LATEST_RELEASE, RELEASES, releaseTest } from "./release.ts";
import { NEXT, type OldCtl, startRelease } from "./released_server.ts";

/** The indexes of each cluster's machines. The first is the control plane. */
const CLUSTERS = { idle: [0], upgrading: [1, 2], shrinking: [3, 4], canary: [5, 6], later: [7] };

/** Starts the operations, which stop at a disruption budget. Returns a function that lifts it. */
async function startOperations({ state, machines, world }: Site, ctl: OldCtl): Promise<() => void> {
  const idOf = (index: number) => machines[index]?.uuid ?? "";
  for (const [name, indexes] of Object.entries(CLUSTERS)) {
    await createLabeledCluster(state, name, name, indexes.map(idOf));
  }
  await within(DEADLINE_MS, "the clusters are ready", async () => await countReady(state) === 5);
  const database = { namespace: "shop", name: "db", replicas: 1, minAvailable: 1 };
  for (const { nodes, pods } of world.clusters().values()) {
    if (nodes.list().length > 1) pods.deploy(database);
  }
  await ctl("patch create named --cluster idle -f patch.yaml");
  await ctl(`cluster upgrade upgrading --talos ${NEXT} --wait 0`);
  await ctl(
    `fleet upgrade --cluster canary --cluster later --canary canary --talos ${NEXT} --soak 0s`,
  );
  await within(DEADLINE_MS, "both upgrades drain their workers", async () => {
    const upgrades = await Promise.all(
      [2, 6].map((at) => findResource(state, MachineUpgrade, idOf(at))),
    );
    return upgrades.every((upgrade) => upgrade?.spec.step === Step.DRAIN) &&
      machines[0]?.config?.includes("named") === true;
  });
  await ctl(`cluster scale shrinking --remove ${idOf(4)} --no-wait`);
  await within(DEADLINE_MS, "the removal drains its worker", async () => {
    const status = await findResource(state, ClusterMachineConfigStatus, idOf(4));
    return status?.metadata.annotations["batuta.altlinux.org/draining-pods"] !== undefined;
  });
  return () => void (database.minAvailable = 0);
}

/** Kills this release after its first migration step. */
async function killMigration({ configPath, stateKey }: ServerProcess): Promise<void> {
  const child = batutaCommand({
    args: ["serve", "--config", configPath],
    env: { BATUTA_STATE_KEY: stateKey },
    stdout: "null",
    stderr: "piped",
  }).spawn();
  let log = "";
  for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
    log += text;
    if (/state migrated|server started/.test(log)) break;
  }
  await endChild(child, "SIGKILL");
  match(log, /state migrated/);
}

/** Everything that a new configuration or a reboot would change. */
function traceOf({ machines }: Site) {
  return machines.map(({ bootId, config, calls }) => ({
    bootId,
    config,
    applies: (calls.get("ApplyConfiguration") ?? 0) - (calls.get(APPLY_DRY_RUN) ?? 0),
  }));
}

function untilConnected({ state, machines }: Site): Promise<unknown> {
  return within(
    DEADLINE_MS,
    "all machines have a session",
    async () =>
      (await findResources(state, TalosSessionStatus)).filter(({ spec }) => spec.connected)
        .length === machines.length,
  );
}

await releaseTest("23b901b7", async (source, t) => {
  await using cleanup = new AsyncDisposableStack();
  await Deno.writeTextFile(
    `${source}/patch.yaml`,
    "machine:\n  nodeLabels:\n    hostname: named\n",
  );
  const { site, ctl, install } = await startRelease(cleanup, source);
  const { server, state, machines } = site;
  const liftBudget = await startOperations(site, ctl);
  await server.end("SIGKILL");
  const before = traceOf(site);
  install();
  await killMigration(server);
  await server.start();

  await t.step("operations continue at their step", async () => {
    await untilConnected(site);
    const leaving = await findResource(state, ClusterMachineConfigStatus, machines[4]?.uuid ?? "");
    strictEqual(leaving?.spec.removal?.step, RemovalStep.DRAIN);
    deepStrictEqual(traceOf(site), before);
  });
  liftBudget();
  await t.step("the upgrade, the removal and the staged upgrade finish", async () => {
    match(await ctl("fleet status --wait"), /^Phase: +completed$/m);
    await within(
      DEADLINE_MS,
      "the clusters are ready",
      async () => (await state.list(ClusterMachine)).length === 7 && await countReady(state) === 5,
    );
    for (const at of [1, 2, 5, 6, 7]) strictEqual(machines[at]?.view().version, `v${NEXT}`);
    deepStrictEqual([machines[4]?.calls.get("Reset"), machines[4]?.config], [1, undefined]);
  });
  await t.step("no other machine was reconfigured or rebooted", () => {
    const after = traceOf(site);
    for (const at of [0, 3]) deepStrictEqual(after[at], before[at]);
    for (const at of [1, 5]) strictEqual(after[at]?.bootId, before[at]?.bootId);
  });
});

for (
  const commit of [
    RELEASES["0.3.0"],
    RELEASES["0.4.0"],
    RELEASES["0.5.0"],
    RELEASES["0.6.0"],
    LATEST_RELEASE,
  ]
) {
  const setBudget = commit === LATEST_RELEASE ? "cluster set" : "cluster disruptions";
  await releaseTest(commit, (source, t) => checkBlockedDrains(source, t, setBudget));
}

async function checkBlockedDrains(
  source: string,
  t: Deno.TestContext,
  setBudget: string,
): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const { site, ctl, install } = await startRelease(cleanup, source);
  const { server, state, machines, world } = site;
  const names = ["rebooting", "draining", "upgrading", "shrinking"];
  const [planes, workers] = [machines.slice(0, 4), machines.slice(4)];
  const [rebooted, drained, upgraded, removed] = workers;
  for (const [at, name] of names.entries()) {
    await createLabeledCluster(state, name, name, [planes, workers].map((m) => m[at]?.uuid ?? ""));
  }
  await within(DEADLINE_MS, "the clusters are ready", async () => await countReady(state) === 4);
  const database = { namespace: "shop", name: "db", replicas: 1, minAvailable: 1 };
  for (const { pods } of world.clusters().values()) pods.deploy(database);
  const countCordoned = (): number =>
    [...world.clusters().values()].flatMap(({ nodes }) => nodes.list())
      .filter(({ unschedulable }) => unschedulable).length;

  await ctl(`cluster upgrade upgrading --talos ${NEXT} --no-wait`);
  // Otherwise a reboot is not queued, and a removal gives up its drain after five minutes.
  for (const name of ["rebooting", "shrinking"]) {
    await ctl(`${setBudget} ${name} --max-unavailable 1 --drain strict`);
  }
  await ctl(`machine reboot ${rebooted?.uuid} --no-wait`);
  await ctl(`machine drain ${drained?.uuid} --no-wait`);
  await ctl(`cluster scale shrinking --remove ${removed?.uuid} --no-wait`);
  await within(DEADLINE_MS, "a disruption budget blocks the drain of each worker", async () => {
    const found = workers.map(({ uuid }) => findResource(state, MachineDisruption, uuid));
    return (await Promise.all(found)).every((each) =>
      each?.spec.blockerCode === "DrainBlockedByPDB"
    );
  });
  await server.end("SIGKILL");
  const before = traceOf(site);
  install();
  await server.start();

  await t.step("the drains keep waiting", async () => {
    await untilConnected(site);
    deepStrictEqual([traceOf(site), countCordoned()], [before, 4]);
  });
  database.minAvailable = 0;
  await t.step("the reboot, the drain, the upgrade and the removal finish", async () => {
    await within(DEADLINE_MS, "only the requested drain is left", async () => {
      const [left, ...others] = await findResources(state, MachineDisruption);
      return left?.metadata.id === drained?.uuid && left?.spec.isDrained === true &&
        others.length === 0 &&
        (await state.list(ClusterMachine)).length === 7 && await countReady(state) === 4;
    });
    strictEqual(rebooted?.calls.get("Reboot"), 1);
    strictEqual(upgraded?.view().version, `v${NEXT}`);
    deepStrictEqual([removed?.calls.get("Reset"), removed?.config], [1, undefined]);
    strictEqual(countCordoned(), 1);
    await ctl(`machine uncordon ${drained?.uuid}`);
    strictEqual(countCordoned(), 0);
  });
  await t.step("no other machine was reconfigured or rebooted", () => {
    const after = traceOf(site);
    for (const at of [0, 1, 3, 5]) deepStrictEqual(after[at], before[at]);
    strictEqual(after[2]?.bootId, before[2]?.bootId);
  });
}

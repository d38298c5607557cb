// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Tests restores of a server whose machines have joined, left or moved since its backup. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { CLUSTER, createCluster, isReady, untilInventoried } from "../support/emulated_cluster.ts";
import { batutaCommand } from "../support/program.ts";
import { ctl, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachinePendingUpdate } from "../../resources/config/machine_config.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { TalosSession } from "../../resources/talos/talos_session.ts";

const DEADLINE_MS = 70_000;

function serves(machine: EmulatedMachine): boolean {
  return machine.view().stage === "running" && machine.view().isReady;
}

async function start(cleanup: AsyncDisposableStack) {
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const { server, state, startMachine } = await startSite(cleanup, 0);
  const machines: EmulatedMachine[] = [];
  const runState = async (verb: string): Promise<void> => {
    const { success, stderr } = await batutaCommand({
      args: ["state", verb, "--config", server.configPath, `${folder}/state`],
      env: { BATUTA_STATE_KEY: server.stateKey },
    }).output();
    ok(success, new TextDecoder().decode(stderr));
  };
  const check = async () => (await findResource(state, RestoreCheck, CLUSTER))?.spec;
  const waits = async () =>
    (await findResources(state, ControllerWait)).filter(({ spec }) => spec.state !== "declined")
      .map(({ metadata, spec }) => `${metadata.id} ${spec.code}: ${spec.reason}`).join("\n");
  const until = (what: string, holds: () => boolean | Promise<boolean>) =>
    within(DEADLINE_MS, what, holds).catch(async (cause) => {
      throw new Error([what, JSON.stringify(await check()), await waits()].join("\n"), { cause });
    });
  return {
    state,
    check,
    waits,
    until,
    /** Changes with every reboot and every reset. */
    disruptions: () => machines.map(({ bootId, calls }) => [bootId, calls.get("Reset")]),
    async plugIn(): Promise<EmulatedMachine> {
      const machine = startMachine();
      machines.push(machine);
      await untilInventoried(state, machine.uuid);
      return machine;
    },
    async run(line: string, expected = 0): Promise<string> {
      const [code, text] = await ctl(server, "cluster", ...line.split(" "));
      strictEqual(code, expected, text);
      return text;
    },
    backUp: () => runState("backup"),
    async restore(): Promise<void> {
      await server.end("SIGKILL");
      await runState("restore");
      await server.start();
      // Without a reboot, a machine whose key the backup lacks joins again only after 275 seconds.
      for (const machine of machines) await machine.powerOff();
      for (const machine of machines) machine.powerOn();
      await until("the API answers", () => isReady(state).then(() => true, () => false));
    },
    untilSettled: () =>
      until(
        "the check ends, and nothing is pending",
        async () =>
          !await check() && await isReady(state) &&
          (await findResources(state, MachinePendingUpdate)).length === 0,
      ),
  };
}

Deno.test("machines that joined or changed their role after the backup are taken back", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, run, until, check, ...site } = await start(cleanup);
  const [old, moved] = [await site.plugIn(), await site.plugIn()];
  await createCluster(state, [old.uuid], [moved.uuid]);
  await until("the cluster is ready", () => isReady(state));
  await site.backUp();
  const unseen = await site.plugIn();
  const hasLeft = async ({ uuid }: EmulatedMachine) =>
    !await findResource(state, MachineSetNode, uuid);
  await run(`scale one --set workers --add ${unseen.uuid} --remove ${moved.uuid} --yes --no-wait`);
  await until("the worker leaves", () => hasLeft(moved));
  await run(
    `scale one --set control-planes --add ${moved.uuid} --remove ${old.uuid} --yes --no-wait`,
  );
  await until("the control plane is replaced", async () => await hasLeft(old) && serves(unseen));

  await site.restore();
  await until("all three are reported", async () => {
    const { unlisted = [], differences = [] } = await check() ?? {};
    return unlisted.length === 2 && String(differences).includes(`${old.uuid} was reset`);
  });
  const before = site.disruptions();
  await until(
    "the reset machine has a reason",
    async () => new RegExp(`ConfigStatus.*${old.uuid} (Members|Etcd)`).test(await site.waits()),
  );
  doesNotMatch(await site.waits(), /EtcdDataLost/);
  match(await run(`scale one --set workers --add ${unseen.uuid} --dry-run`, 1), /readopt one/);
  match(await run("readopt one --yes"), /moves from one-workers to one-control-planes/);
  await until("both are compared", async () => (await check())?.pending.length === 0);
  console.log(await check());
  await run(`scale one --remove ${old.uuid} --yes --no-wait`);
  await run("resume one");
  await until("the reset machine leaves", () => hasLeft(old));
  await site.untilSettled();
  deepStrictEqual(site.disruptions(), before);
});

Deno.test("a pending installation waits for a new plan, and a later worker ends the pause", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, run, until, check, ...site } = await start(cleanup);
  const [plane, pending, late] = [await site.plugIn(), await site.plugIn(), await site.plugIn()];
  for (const machine of [plane, pending]) await machine.powerOff();
  await createCluster(state, [plane.uuid], [pending.uuid]);
  await until(
    "the cluster has its keys",
    async () =>
      (await findResources(state, TalosSession)).filter(({ spec }) => spec.cluster !== "")
        .length === 2,
  );
  await site.backUp();
  plane.powerOn();
  await run(`scale one --set workers --add ${late.uuid} --yes --no-wait`);
  await until("two machines run", () => serves(plane) && serves(late));

  await site.restore();
  await until(
    "both are reported",
    async () => /joined as a worker.*--install/.test(String((await check())?.differences)),
  );
  await run("resume one");
  const boots = [plane.bootId, late.bootId];
  await run("readopt one --yes");
  await until("the worker is compared", async () => (await check())?.pending.length === 0);
  strictEqual(pending.view().stage, "maintenance");
  match(
    await run("readopt one --install --yes"),
    new RegExp(`${pending.uuid} installs Talos, which overwrites /dev/`),
  );
  await site.untilSettled();
  ok(serves(pending));
  deepStrictEqual([plane.bootId, late.bootId], boots);
});

Deno.test("a cluster that was being deleted runs on, until it is deleted again", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, run, until, check, ...site } = await start(cleanup);
  const machines = [await site.plugIn(), await site.plugIn()] as const;
  await createCluster(state, [machines[0].uuid], [machines[1].uuid]);
  await until("the cluster is ready", () => isReady(state));
  for (const machine of machines) await machine.powerOff();
  await state.teardown(refOf(Cluster, CLUSTER));
  await until(
    "the removals are final",
    async () =>
      (await findResources(state, ClusterMachine)).every(({ metadata }) =>
        metadata.phase !== "running"
      ),
  );
  await site.backUp();
  await site.restore();
  await until("both are compared", async () => (await check())?.pending.length === 0);
  const before = site.disruptions();
  await run("resume one");
  await site.untilSettled();
  deepStrictEqual(site.disruptions(), before);
  await state.teardown(refOf(Cluster, CLUSTER));
  await until("the cluster is gone", async () => !await findResource(state, Cluster, CLUSTER));
  deepStrictEqual(machines.map(({ calls }) => calls.get("Reset")), [1, 1]);
});

// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps that depend on the machines' disks and bootloaders. @module */

import { deepStrictEqual, match, notStrictEqual, ok } from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import {
  applyConfigMap,
  createCluster,
  deleteCluster,
  listConfigMaps,
  type StepContext,
  timeoutOf,
  waitForHealthy,
} from "./cluster.ts";
import { listMachines, membersOf, newClusterName } from "./preflight.ts";

/** Asks every machine whether its system volumes are encrypted and open. */
export async function checkEncryption(
  { ctl, talosctl, talosconfig, plan }: StepContext,
): Promise<void> {
  await ctl(["talosconfig", plan.cluster, talosconfig]);
  for (const { uuid } of membersOf(plan)) {
    for (const volume of ["STATE", "EPHEMERAL"]) {
      const { spec } = JSON.parse(
        await talosctl(["get", "volumestatus", volume, "-n", uuid, "-o", "json"]),
      );
      ok(
        spec.phase === "ready" && spec.encryptionProvider === "luks2",
        `${volume} of ${uuid} is not an open LUKS2 volume: ${JSON.stringify(spec)}`,
      );
    }
  }
}

/** Talos makes a new WireGuard key at every boot. */
async function readBootKey({ get }: StepContext, uuid: string): Promise<string | undefined> {
  const links = await get<{ nodepublickey: string }>("links");
  return links.find(({ metadata }) => metadata.id === uuid)?.spec.nodepublickey;
}

/** Reboots the machines in turn, which shows what earlier steps have left for the next boot. */
export async function rebootMachines(context: StepContext): Promise<void> {
  await applyConfigMap(context, "acceptance-reboot");
  for (const { uuid } of membersOf(context.plan)) {
    const before = await readBootKey(context, uuid);
    await context.ctl(["machine", "reboot", uuid, "--timeout", timeoutOf(context)]);
    notStrictEqual(await readBootKey(context, uuid), before, `${uuid} has not rebooted`);
  }
  await waitForHealthy(context);
  ok((await listConfigMaps(context)).includes("acceptance-reboot"), "a ConfigMap is lost");
  await context.kubectl(["delete", "configmap", "-n", "default", "acceptance-reboot"]);
  if (context.plan.diskEncryption) await checkEncryption(context);
}

function upgrade(context: StepContext, ...args: readonly string[]): Promise<string> {
  return context.ctl([
    "cluster",
    "upgrade",
    context.plan.cluster,
    ...args,
    "--timeout",
    timeoutOf(context),
  ]);
}

async function checkRunning(context: StepContext, version: string): Promise<void> {
  const { plan } = context;
  await waitForHealthy(context);
  const members = (await listMachines(context)).filter(({ cluster }) => cluster === plan.cluster);
  deepStrictEqual(members.map(({ talos }) => talos), membersOf(plan).map(() => `v${version}`));
  if (plan.diskEncryption) await checkEncryption(context);
}

/** Upgrades to a version that cannot work. The command must fail, and `rollout undo` must recover. */
export async function recoverFromFailedUpgrade(context: StepContext): Promise<string> {
  const { plan, options: { failingTalos = "" } } = context;
  const failure = await upgrade(context, "--talos", failingTalos).then(() => "", formatError);
  match(failure, /exited with 1:/, `the upgrade to Talos ${failingTalos} has not failed`);
  const statuses = await context.get<{ error: string }>("talosupgradestatuses");
  const error = statuses.find(({ metadata }) => metadata.id === plan.cluster)?.spec.error;
  ok(error, `the server reports no failed upgrade: ${failure}`);
  await context.ctl(["rollout", "undo", plan.cluster, "--timeout", timeoutOf(context)]);
  await checkRunning(context, plan.talos.from);
  return error.split("\n")[0] ?? "";
}

/** Upgrades Talos on every machine. */
export async function upgradeTalos(context: StepContext): Promise<void> {
  const { to = "" } = context.plan.talos;
  await upgrade(context, "--talos", to);
  await checkRunning(context, to);
}

/** Makes a new cluster of a machine that was reset, and checks that it has no data of the old one. */
export async function reuseMachine(old: StepContext): Promise<void> {
  // The last control plane is never replaced, so it had etcd's data until the deletion.
  const { uuid } = old.plan.controlPlanes.at(-1) ?? {};
  const controlPlanes = (await listMachines(old)).filter((machine) => machine.uuid === uuid);
  const talos = { from: controlPlanes[0]?.talos.replace(/^v/, "") ?? "", to: undefined };
  // Without encryption, which only succeeds if the reset has erased the LUKS2 headers.
  const plan = {
    ...old.plan,
    cluster: newClusterName(),
    controlPlanes,
    workers: [],
    talos,
    diskEncryption: false,
  };
  const context = { ...old, plan };
  try {
    await Deno.remove(context.kubeconfig);
    await createCluster(context);
    deepStrictEqual(await listConfigMaps(context), []);
  } catch (error) {
    throw new Error(`The cluster "${plan.cluster}" is kept: ${formatError(error)}`);
  }
  await deleteCluster(context);
}

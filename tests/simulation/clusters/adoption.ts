// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `adoption`: a running cluster is imported or detached, while the server is killed
 * at random steps.
 *
 * The user writes to the state directly and the machines accept every call, so neither validation nor
 * missing credentials can hide a call that the controllers should not make.
 *
 * @module
 */

import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_CLUSTER_DETACH as DETACH,
  ANNOTATION_CLUSTER_LOCKED as LOCKED,
  ANNOTATION_IMPORT_IN_PROGRESS as IMPORTING,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import type { SimulationResult } from "../simulation.ts";
import {
  BOOTSTRAP,
  configureServer,
  createCluster,
  createSet,
  LAYOUT,
  startCluster,
  talosOfSeed,
} from "../world/cluster.ts";
import { parseConfig } from "../world/configs.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";

const REST_MS = 30 * MINUTE_MS;

/** The calls that change nothing. */
const READS =
  /^(?:read|list|has|find$|health$|inspect$|version$|tryConfiguration$|etcdMembers$|etcdStatus$)/;

/** Runs one seed. */
export async function simulateAdoption(seed: number): Promise<SimulationResult> {
  const size = { controlPlanes: seed % 2 === 0 ? 1 : 3, workers: seed % 3 };
  const talos = talosOfSeed(Math.floor(seed / 2));
  await using site = await startCluster({ seed, talos, ...size });
  const { world, user, world: { chance, machines } } = site;
  const story = chance.pick(["abort", "abort", "unlock", "detach"]);
  world.record(`story: ${story}`);
  await site.stopServer();
  site.lateShare = 0.2;
  world.lossRate = chance.pick([0, 0.03, 0.15]);
  forbidChanges(site);
  if (story !== "detach") await importCluster(site, talos);
  const before = machines.map(({ boots, config, member }) => ({ boots, config, member }));
  if (story === "unlock") await unlock(site);
  if (story !== "abort") await user.edit(Cluster, CLUSTER, {}, { [LOCKED]: "", [DETACH]: "" });
  await runSteps(site, chance.below(4), 0);
  world.command("delete the cluster");
  await world.state.teardown(refOf(Cluster, CLUSTER));
  site.onStep.push(() => judgeDetachment(site));
  if (chance.happens(0.3)) world.draw(machines)?.cutPower(Infinity);
  await runSteps(site, 12, 0.5);
  world.lossRate = 0;
  const types = [Cluster, MachineSet, MachineSetNode, ClusterMachine, ClusterMachineConfigStatus];
  const left = [...types, ...story === "abort" ? [] : [Link]];
  await waitUntil(site, "the cluster is gone", () => left.every((type) => !site.list(type)[0]));
  for (const [index, { id, boots, config, member }] of machines.entries()) {
    const was = before[index];
    if (boots !== was?.boots || config !== was.config || member !== was.member) {
      world.violate("adoption", `${id} was changed`);
    }
  }
  if (world.etcd.members.length !== size.controlPlanes) {
    world.violate("adoption", "etcd was changed");
  }
  return site.resultOf(seed);
}

function forbidChanges(site: RolloutSite): void {
  const watch = <T extends object>(port: T): T =>
    Object.fromEntries(
      Object.entries(port).map(([name, call]) => [name, (...args: unknown[]) => {
        if (!READS.test(name)) site.world.violate("adoption", `the server called ${name}`);
        return call(...args);
      }]),
    ) as T;
  site.wrapPorts = (ports) => ({
    ...ports,
    talos: watch(ports.talos),
    kubernetes: watch(ports.kubernetes),
    etcdDisk: watch(ports.etcdDisk),
  });
}

/** A new server meets machines whose configuration differs from its own in a boot-time setting. */
async function importCluster(site: RolloutSite, talos: string): Promise<void> {
  const { world, user, world: { chance } } = site;
  for (const machine of world.machines) {
    const text = machine.config?.text.replace(/^machine:\n( +)/m, '$&udev: {rules: ["1"]}\n$1');
    machine.config = parseConfig(new TextEncoder().encode(text));
    site.expect("the machine has its own udev rule", machine.config.settings.udev === 1);
  }
  await world.restore([]);
  site.extraControllers = [BOOTSTRAP];
  await configureServer(site, { [talos]: [LAYOUT.kubernetes] });
  await createCluster(site, CLUSTER, { ...LAYOUT, talos }, {
    annotations: {
      [LOCKED]: "",
      [IMPORTING]: "",
      [SETTINGS.endpoint.key]: "https://10.0.0.1:6443",
    },
  });
  for (const machine of world.machines) {
    if (chance.happens(0.3)) await runSteps(site, 1, 0.3);
    await createSet(site, CLUSTER, machine.isControlPlane);
    await user.add(machine, machine.isControlPlane);
  }
  await runSteps(site, chance.pick([0, 1, 3, 12]), 0.2);
  // A client aborts an import only after it has seen the status.
  await waitUntil(site, "the cluster has a status", () => site.list(ClusterStatus).length > 0);
}

/** An unlock that validation would refuse must not reboot a machine either. */
async function unlock(site: RolloutSite): Promise<void> {
  const areRead = (): boolean =>
    site.list(ClusterMachineConfigStatus).length === site.world.machines.length;
  await waitUntil(site, "every machine is read", areRead);
  site.world.command("unlock");
  await site.user.edit(Cluster, CLUSTER, {}, { [LOCKED]: undefined, [IMPORTING]: undefined });
  await runSteps(site, 15, 0.1);
}

function judgeDetachment(site: RolloutSite): void {
  const { world, world: { state } } = site;
  for (const machine of world.machines) {
    const isRegistered = peekResource(state, Link, machine.id)?.metadata.phase === "running";
    if (!isRegistered) world.unreported.add(machine);
  }
  const isLeaving = site.list(MachineSet).some(({ metadata }) => metadata.phase !== "running");
  if (isLeaving && peekResource(state, TalosConfig, CLUSTER) !== undefined) {
    world.violate("adoption", "machines leave while the server has their credentials");
  }
}

async function waitUntil(site: RolloutSite, what: string, isDone: () => boolean): Promise<void> {
  if (await site.pass(REST_MS, isDone)) return;
  site.world.violate("progress", `it never happened that ${what}`);
}

async function runSteps(site: RolloutSite, count: number, crashRate: number): Promise<void> {
  const { chance } = site.world;
  for (let step = 0; step < count; step++) {
    if (chance.happens(crashRate)) site.server?.crashAfter(chance.below(40));
    await site.step();
  }
}

// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests pauses, windows, a patch that breaks the network, repairs and operations through `ctl`.

import assert from "node:assert/strict";
import { findResource, findResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { startFleet } from "../../lab/fleet/fleet.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { ctl, type ServerProcess, startServerProcess, within } from "../support/server_process.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";

const WORKERS = "one-workers";

interface Site {
  readonly server: ServerProcess;
  readonly machines: readonly EmulatedMachine[];
}

async function expectOutput(
  { server }: Site,
  command: string,
  text: RegExp,
  code = 0,
): Promise<string> {
  const words = command.split(" ").map((word) => word.replaceAll("~", " "));
  const [actual, output] = await ctl(server, ...words);
  assert.match(output, text);
  assert.equal(actual, code, output);
  return output;
}

function patchWorkers({ server }: Site, id: string, data: string): Promise<void> {
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: WORKERS };
  return putResource(server.state, ConfigPatch, { id, spec: { data }, labels });
}

function untilHeld({ server }: Site, reason: RegExp): Promise<void> {
  return within(
    DEADLINE_MS,
    `workers wait: ${reason}`,
    async () =>
      reason.test((await findResource(server.state, MachineSetSlots, WORKERS))?.spec.reason ?? ""),
  );
}

/** Waits until the cluster has converged, and returns its two workers. */
async function settled({ server: { state }, machines }: Site) {
  await within(DEADLINE_MS, "the cluster is at rest", async () => {
    const statuses = await findResources(state, ClusterMachineStatus);
    const slots = (await findResources(state, MachineSetSlots)).flatMap(({ spec }) => spec.slots);
    return statuses.length === 3 && slots.length === 0 &&
      statuses.every(({ spec }) => spec.ready && spec.configUpToDate);
  });
  const [first, second] = machines.slice(1).filter(({ config }) => config !== undefined);
  assert.ok(first && second);
  return [first, second] as const;
}

async function holdChanges(site: Site): Promise<void> {
  const [other, chosen] = await settled(site);
  await expectOutput(
    site,
    `rollout pause --reason sale --except ${chosen.uuid.toUpperCase()},`,
    /Paused/,
  );
  const registry = "registries: {config: {r.test: {auth: {username: u, password: hunter2}}}}";
  await patchWorkers(site, "label", `machine: {nodeLabels: {tier: gold}, ${registry}}`);
  await within(DEADLINE_MS, "one machine has it", () => /tier: gold/.test(chosen.config ?? ""));
  await untilHeld(site, /paused/);
  const diffs =
    await expectOutput(site, `machine diff ${other.uuid}`, /^# pending\n.*\+ +tier: gold/s) +
    await expectOutput(
      site,
      `machine diff ${chosen.uuid} --history`,
      /^# confirmed .*gold.*nothing is pending/s,
    );
  assert.doesNotMatch(diffs, /hunter2/);
  await expectOutput(site, `machine reboot ${other.uuid}`, /paused.*--now/, 1);

  const add = "cluster window create --cron";
  await expectOutput(
    site,
    `${add} 0~25~*~*~* --for 32d --time-zone Mars`,
    /cron.*duration.*timeZone/,
    1,
  );
  await expectOutput(
    site,
    `${add} 0~${(new Date().getUTCHours() + 12) % 24}~*~*~* --for 1h`,
    /next at/,
  );
  await expectOutput(site, "rollout resume", /Resumed/);
  await untilHeld(site, /window opens at/);
  assert.doesNotMatch(other.config ?? "", /tier: gold/);
  await expectOutput(site, "rollout pause --for 2s", /Paused/);
  await expectOutput(site, "cluster window open", /one-time window/);
  await settled(site);
  assert.match(other.config ?? "", /tier: gold/);
}

async function cutOff(site: Site, beside = ""): Promise<void> {
  const workers = await settled(site);
  const look = () => workers.map(({ config, disk, bootId }) => [config, disk.config, bootId]);
  const before = look();
  const hit = new Set<EmulatedMachine>();
  for (const one of workers) one.onChange(() => one.config?.includes("up: false") && hit.add(one));
  await expectOutput(site, "cluster set one --trial 6s", /updated|Nothing to change/);
  await expectOutput(site, "cluster show", /try mode timeout +6s/);
  await patchWorkers(
    site,
    "down",
    `${beside}apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\nup: false\n`,
  );
  await within(
    DEADLINE_MS,
    "the change is taken back",
    async () =>
      (await findResources(site.server.state, ConfigRollback)).some(({ spec }) => spec.isComplete),
  );
  await expectOutput(site, "explain cluster one", /try mode failed.*config patch "down"/s);
  assert.deepEqual(look(), before);
  await removeResource(site.server.state, ConfigPatch, "down");
  await settled(site);
  assert.equal(hit.size, 1);
}

async function cutOffWithReboot(site: Site): Promise<void> {
  const udev = `udev: {rules: ['TAG+="rebooted"']}`;
  await cutOff(site, `machine: {${udev}}\n---\n`);
  const workers = await settled(site);
  const boots = new Set(workers.map(({ bootId }) => bootId)).add("");
  for (const one of workers) one.onChange(() => boots.add(one.bootId));
  const file = `${site.server.configPath}.patch`;
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: WORKERS };
  await Deno.writeTextFile(
    file,
    JSON.stringify({
      metadata: { namespace: "default", type: ConfigPatch.type, id: "both", labels },
      spec: { data: `machine: {${udev}, network: {searchDomains: [good.test]}}` },
    }),
  );
  await expectOutput(site, `apply -f ${file}`, /changes the network.*only after the next reboot/);
  await within(
    DEADLINE_MS,
    "both have stored it",
    () => workers.every(({ disk }) => /good.test.*rebooted/s.test(disk.config ?? "")),
  );
  await settled(site);
  assert.equal(boots.size, 5);
}

async function repair(site: Site): Promise<void> {
  const [cured, lost] = await settled(site);
  // One of them was rebooted as the canary of an earlier patch.
  const countReboots = () => [cured, lost].map(({ calls }) => calls.get("Reboot") ?? 0);
  const earlier = countReboots();
  const untilEvent = (what: string) =>
    within(
      DEADLINE_MS,
      what,
      async () =>
        (await findResource(site.server.state, ClusterRepairStatus, CLUSTER))?.spec.events.at(-1)
          ?.what === what,
    );
  await expectOutput(site, "cluster set one --repair-after 1s --replace-after 5m", /updated/);
  await expectOutput(site, "cluster show", /reboot after 1s/);
  cured.failService("kubelet");
  await untilEvent("recovered");
  await expectOutput(site, "cluster set one --repair-after 1s", /updated/);
  await expectOutput(site, "cluster show", /reboot +not ready for 1s: .*kubelet/);
  const stopFailing = lost.onChange(() => {
    if (lost.view().services.kubelet === "Running") lost.failService("kubelet");
  });
  lost.failService("kubelet");
  await untilEvent("replaced");
  const workers = await settled(site);
  stopFailing();
  assert.deepEqual([cured, lost].map((one) => workers.includes(one)), [true, false]);
  assert.deepEqual(countReboots(), earlier.map((count) => count + 1));
  await expectOutput(site, "cluster set one --repair-after off", /updated/);
}

async function operate(site: Site): Promise<void> {
  const [replaced, wiped] = await settled(site);
  await expectOutput(site, `rollout skip ${replaced.uuid}`, /Skipped/);
  await expectOutput(site, `machine wipe ${replaced.uuid} --yes`, /it is locked/, 1);
  await expectOutput(site, `rollout resume ${replaced.uuid}`, /Resumed/);
  await expectOutput(site, "rollout pause", /Paused/);
  const waiting = expectOutput(
    site,
    `machine replace ${replaced.uuid} --timeout 2m`,
    /was canceled/,
    1,
  );
  await within(
    DEADLINE_MS,
    "a successor is there",
    async () => (await findResources(site.server.state, ClusterMachineStatus)).length === 4,
  );
  await expectOutput(
    site,
    `machine replace ${replaced.uuid} --cancel`,
    /has taken its place, and is drained and wiped/,
  );
  await waiting;
  await expectOutput(site, "rollout resume", /Resumed/);
  assert.deepEqual(await settled(site), [replaced, wiped]);
  await expectOutput(
    site,
    `machine replace ${replaced.uuid} --timeout 2m`,
    /has left cluster "one"/,
  );
  assert.ok(!(await settled(site)).includes(replaced));
  await expectOutput(site, `machine wipe ${site.machines[0]?.uuid} --yes`, /only control plane/, 1);
  const resets = wiped.calls.get("Reset") ?? 0;
  await expectOutput(site, `machine wipe ${wiped.uuid}`, /add --yes/, 1);
  await expectOutput(site, `machine wipe ${wiped.uuid} --yes --timeout 2m`, /has left/);
  assert.equal(wiped.calls.get("Reset"), resets + 1);
}

Deno.test("cluster maintenance works end to end", async (t) => {
  await using server = await startServerProcess();
  const { state, kernelArgs } = server;
  await using cleanup = new AsyncDisposableStack();
  const { machines, close } = startFleet({ kernelArgs, count: 5, bindAddress: "127.0.0.1" });
  cleanup.defer(close);
  for (const { uuid } of machines) await untilInventoried(state, uuid);
  await createCluster(state, [machines[0]?.uuid ?? ""]);
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  await putResource(state, MachineClass, {
    id: "any",
    spec: { matchLabels: ["omni.sidero.dev/arch"] },
  });
  await putResource(state, MachineSet, {
    id: WORKERS,
    spec: { updateStrategy: Strategy.Rolling, machineAllocation: { name: "any", machineCount: 2 } },
    labels: { [LABEL_CLUSTER]: CLUSTER, [LABEL_WORKER_ROLE]: "" },
  });
  const steps = {
    "a patch goes to one machine first, and to the others when pause and window allow": holdChanges,
    "a patch that disconnects a machine is rolled back and reaches no other": cutOff,
    "the network part of a patch that needs a reboot is tried first": cutOffWithReboot,
    "a machine that is not ready is rebooted, and replaced where that does not help": repair,
    "machines are locked, replaced and wiped": operate,
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await t.step(name, () => step({ server, machines }))) return;
  }
});

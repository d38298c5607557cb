// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation of `rollout.ts` with Talos upgrades.
 *
 * Some versions fail to install, boot or become healthy, and the server also crashes between a call
 * and its response. Invariants: no set has too many machines down, a healthy machine is drained
 * before its upgrade, a version that was rolled back is not tried again, and an unfinished upgrade
 * names a reason. In the end every machine must run a good version and be uncordoned.
 *
 * @module
 */

import { machineUpgradeController } from "../../controllers/lifecycle/upgrade/machine_upgrade.ts";
import { talosUpgradeStatusController } from "../../controllers/lifecycle/upgrade/talos_upgrade_status.ts";
import { upgradeRolloutController } from "../../controllers/lifecycle/upgrade/upgrade_rollout.ts";
import { TalosUpgradeStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineConfigGenOption } from "../../resources/config/machine_config.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { annotationsOf, CLUSTER, Life, STEP_MS } from "./rollout.ts";
import type { SimulationResult } from "./simulation.ts";
import {
  CRASHING,
  installSystems,
  REFUSED,
  type System,
  UNHEALTHY,
  upgradePorts,
} from "./upgrade_systems.ts";
import type { Fleet } from "./fleet.ts";

const GOOD = ["1.12.11", "1.12.12", "1.13.9"] as const;
/** The virtual time within which the cluster must converge. */
const REST_MS = 3_600_000;

/** Runs one seed. */
export async function simulateUpgrade(seed: number, steps = 600): Promise<SimulationResult> {
  const life = new Life(seed);
  const { fleet } = life;
  const { chance } = fleet;
  const systemOf = installSystems(fleet, GOOD[0]);
  let [deathRate, isDying, crashingRequests] = [0.08, false, 0];
  life.changeRate = chance.pick([0, 0.003]);
  await begin(life, systemOf, (call) => {
    if (!chance.happens(deathRate)) return;
    fleet.note(`the server dies at ${call}`);
    fleet.cutOff();
    isDying = true;
  });
  try {
    for (let step = 0; step < steps; step++) {
      if (step === 20 || step > 20 && chance.happens(0.004)) {
        const version = chance.pick([...GOOD, ...GOOD, CRASHING, UNHEALTHY, REFUSED]);
        if (version === CRASHING) crashingRequests += 1;
        await setVersion(fleet, version);
      }
      await life.step();
      if (isDying) await fleet.kill();
      isDying = false;
      const status = fleet.list(TalosUpgradeStatus)[0]?.spec;
      if (status?.phase !== Phase.Done && status?.step === "") fleet.violate("no reason is named");
    }
    deathRate = 0;
    const problems = await rest(life, systemOf, chance.pick(GOOD));
    const repeated = fleet.machines.filter(({ id }) => systemOf(id).crashes > crashingRequests).map(
      (
        { id },
      ) => `${id} was tried again`,
    );
    return { seed, problems: [...fleet.violations, ...repeated, ...problems], trace: fleet.trace };
  } finally {
    await fleet.close();
  }
}

/**
 * Runs one seed of a fixed sequence: a version breaks a control plane, another version fails to
 * install, the first is requested again, and the server restarts.
 */
export async function simulateRepeatedUpgrade(seed: number): Promise<SimulationResult> {
  const life = new Life(seed);
  const { fleet } = life;
  const systemOf = installSystems(fleet, GOOD[0]);
  const waitFor = async (isReached: () => boolean, ms = REST_MS): Promise<boolean> => {
    for (const endMs = fleet.clock.nowMs() + ms; !isReached() && fleet.clock.nowMs() < endMs;) {
      await fleet.report();
      await fleet.advance(STEP_MS);
    }
    return isReached();
  };
  const broken = () => fleet.machines.filter(({ id }) => systemOf(id).running === UNHEALTHY);
  const hasFailed = () => fleet.list(TalosUpgradeStatus)[0]?.spec.phase === Phase.Failed;
  await begin(life, systemOf, () => {});
  try {
    await waitFor(() => false, 20_000);
    await setVersion(fleet, UNHEALTHY);
    if (!await waitFor(() => broken().length > 0)) fleet.violate("no machine was upgraded");
    await setVersion(fleet, REFUSED);
    if (!await waitFor(hasFailed)) fleet.violate("no installation has failed");
    await setVersion(fleet, UNHEALTHY);
    await waitFor(() => false, 5_000);
    await fleet.kill();
    fleet.start();
    await fleet.advance(STEP_MS);
    if (await waitFor(() => broken().length > 1, 180_000)) fleet.violate("the version has spread");
    if (!hasFailed()) fleet.violate("the upgrade is not reported as failed");
    const problems = await rest(life, systemOf, GOOD[0]);
    return { seed, problems: [...fleet.violations, ...problems], trace: fleet.trace };
  } finally {
    await fleet.close();
  }
}

async function begin(
  life: Life,
  systemOf: (id: string) => System,
  heard: (call: string) => void,
): Promise<void> {
  const { fleet } = life;
  await life.begin();
  await fleet.kill();
  await fleet.put(ClusterConfigVersion, CLUSTER, { version: "v1.12" });
  for (const { metadata: { id, labels }, spec } of fleet.list(MachineSet)) {
    await fleet.put(
      MachineSet,
      id,
      { ...spec, upgradeStrategyConfig: spec.updateStrategyConfig },
      labels,
    );
  }
  for (const { id } of fleet.machines) {
    await fleet.put(ClusterMachineIdentity, id, { nodename: id });
    await fleet.put(MachineConfigGenOption, id, { installImage: { talosVersion: GOOD[0] } });
  }
  await setVersion(fleet, GOOD[0]);
  fleet.onSession = ({ id }) =>
    fleet.put(MachineStatus, id, { talosVersion: `v${systemOf(id).running}`, schematic: {} });
  const ports = upgradePorts(fleet, systemOf, heard);
  fleet.nodes = ports.kubernetes;
  fleet.more = ({ talos, kubernetes }) => [
    machineUpgradeController({
      ...ports,
      talos: { ...talos, ...ports.talos },
      kubernetes: { ...kubernetes, ...ports.kubernetes },
      installImages: { factoryHost: "", template: ({ Version }) => Version },
    }),
    upgradeRolloutController({ talos, kubernetes, clock: fleet.clock }),
    talosUpgradeStatusController(),
  ];
  fleet.start();
}

async function setVersion(fleet: Fleet, talosVersion: string): Promise<void> {
  fleet.note(`version ${talosVersion}`);
  await fleet.put(Cluster, CLUSTER, { talosVersion }, {}, annotationsOf(fleet));
  for (const { id } of fleet.machines) {
    await fleet.put(SchematicConfiguration, id, { talosVersion });
  }
}

async function rest(
  life: Life,
  systemOf: (id: string) => System,
  version: string,
): Promise<string[]> {
  const { fleet } = life;
  await fleet.kill();
  await setVersion(fleet, version);
  const endMs = fleet.clock.nowMs() + REST_MS;
  for (;;) {
    const problems = await life.rest();
    const status = fleet.list(TalosUpgradeStatus)[0]?.spec;
    if (status?.phase !== Phase.Done || status.lastUpgradeVersion !== version) {
      problems.push(`the upgrade has not ended: ${status?.error || status?.step}`);
    }
    for (const { id } of fleet.machines) {
      const { running, written, isClosed } = systemOf(id);
      if (running !== version || written !== version) {
        problems.push(`${id} runs ${running} and boots ${written}`);
      }
      if (isClosed) problems.push(`${id} is closed to pods`);
    }
    if (problems.length === 0 || fleet.clock.nowMs() > endMs) return problems;
    await fleet.report();
    await fleet.advance(STEP_MS);
  }
}

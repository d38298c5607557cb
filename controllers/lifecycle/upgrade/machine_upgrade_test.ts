// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ANNOTATION_TALOS_VERSION, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { machineUpgradeController } from "./machine_upgrade.ts";
import type { UpgradePorts } from "./upgrade_calls.ts";
import type { FinalCheckPorts } from "../../rollout/disruption/final_check.ts";

/**
 * A machine that an earlier release installed, from an image whose version differs from its Talos
 * version.
 */
async function start(): Promise<Harness> {
  const harness = startHarness(machineUpgradeController({
    // The machine is unreachable, so no call is made.
    ...{} as UpgradePorts & FinalCheckPorts,
    clock: systemClock,
    installImages: { factoryHost: "", template: ({ Version }) => Version },
  }));
  await harness.create(OfferedTalosVersion, "11.0", {}, {
    annotations: { [ANNOTATION_TALOS_VERSION]: "1.12.10" },
  });
  await harness.create(Cluster, "c", { talosVersion: "11.0" });
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  await harness.create(SchematicConfiguration, "m", { talosVersion: "11.0" });
  await harness.create(MachineConfigGenOption, "m", { installImage: { talosVersion: "11.0" } });
  await harness.create(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "0" });
  await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "c" } });
  await harness.settled();
  return harness;
}

Deno.test("a machine installed by an earlier release is not upgraded", async () => {
  await using harness = await start();
  const { spec } = await harness.eventually(MachineUpgrade, "m");
  deepStrictEqual([spec.standing, spec.adopted], [UpgradeState.CURRENT, true]);
});

Deno.test("a rollback knows the Talos version of an image that is no longer offered", async () => {
  await using harness = await start();
  await harness.destroy(OfferedTalosVersion, "11.0");
  await harness.update(Cluster, "c", { talosVersion: "11.1" });
  await harness.settled();
  const image = { version: "11.1", talos: "1.13.2" };
  const { earlierImages } = (await harness.eventually(MachineUpgrade, "m")).spec;
  await harness.update(MachineUpgrade, "m", { installed: image, target: image, earlierImages });
  await harness.restart();
  await harness.settled();
  await harness.update(Cluster, "c", { talosVersion: "11.0" });
  await harness.settled();
  strictEqual((await harness.find(MachineUpgrade, "m"))?.spec.target?.talos, "1.12.10");
});

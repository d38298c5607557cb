// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { testReason } from "../../../lib/cosi/testing_reason.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineInstallation } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { type GateFacts, planInstalled } from "./installation_gate.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";

/** The facts that `planApply` gets for a machine in maintenance mode, or why it is not called. */
function decide(
  { version = "v1.12.11", disk = "", stage = Stage.MACHINE_STAGE_MAINTENANCE }: {
    readonly version?: string;
    readonly disk?: string;
    readonly stage?: Stage;
  },
  installation?: SpecInit<typeof MachineInstallation>,
): string {
  const facts: GateFacts = {
    config: undefined,
    current: fakeResource(ClusterMachineConfigStatus, ID, {
      clusterMachineConfigSha256: "a",
      appliedInBoot: "first",
    }),
    status: fakeResource(MachineStatus, ID, {
      talosVersion: version,
      hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: disk !== "" }] },
    }),
    boot: "second",
    isConnected: true,
    stage,
    removal: undefined,
    target: undefined,
    installation: installation && fakeResource(MachineInstallation, ID, installation),
  };
  const plan = planInstalled(fakeResource(ClusterMachine, ID, {}), facts, (_machine, seen) => ({
    kind: "wait",
    reason: testReason(seen.current === undefined ? "as a new one" : "as it is"),
  }));
  return messageOf(
    plan.kind === "wait" ? plan.reason : plan.kind === "write" ? plan.waiting : undefined,
  );
}

Deno.test("planInstalled() gives a machine its configuration again after the backoff", () => {
  const failed = { failedInBoot: "second", error: "no such image" };
  deepStrictEqual(
    [
      decide({}, failed),
      decide({}, { ...failed, retryInBoot: "second" }),
      // The retry was allowed for another boot.
      decide({}, { ...failed, retryInBoot: "third" }),
    ],
    [
      "the installation failed and is tried again: no such image",
      "as a new one",
      "the installation failed and is tried again: no such image",
    ],
  );
});

Deno.test("planInstalled() delegates to planApply for a machine that had Talos installed", () => {
  deepStrictEqual(
    [
      decide({}, { systemDisk: "/dev/sda" }),
      decide({ disk: "/dev/sda" }, {}),
      decide({ stage: Stage.MACHINE_STAGE_RUNNING }, {}),
      decide({}),
    ],
    ["as it is", "as it is", "as it is", "as it is"],
  );
});

Deno.test("planInstalled() waits for an installation that the server runs", () => {
  const waiting = "Talos is being installed";
  deepStrictEqual(
    [
      decide({ version: "v1.14.0" }),
      // Talos is installed, but the machine has not booted from the disk yet.
      decide({ version: "v1.14.0", disk: "/dev/sda" }, { installingInBoot: "second" }),
      decide({ version: "v1.14.0", disk: "/dev/sda" }, { installingInBoot: "first" }),
      decide({ version: "v1.14.0", disk: "/dev/sda" }, {
        installingInBoot: "second",
        error: "I/O",
      }),
      decide({ version: "v1.14.0", disk: "/dev/sda" }, { systemDisk: "/dev/sda" }),
      // A member that has lost its disk is not installed again.
      decide({ version: "v1.14.0" }, { systemDisk: "/dev/sda" }),
    ],
    [
      waiting,
      waiting,
      waiting,
      "the installation failed and is tried again: I/O",
      "as it is",
      "as it is",
    ],
  );
});

// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  MachineInstallation,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { type InstallationFacts, planMachineInstallation } from "./installation_plan.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const TARGET = { machineId: ID, address: "fdae::2", boot: "second" };
const MACHINE = fakeResource(ClusterMachine, ID, {});

function statusOf(talosVersion: string, systemDisk: boolean) {
  const blockdevices = [{ devPath: "/dev/sda", systemDisk }];
  return fakeResource(MachineStatus, ID, { talosVersion, hardware: { blockdevices } });
}

/**
 * A machine in its second boot, which got its configuration in the first and has no system disk.
 */
const FAILED: InstallationFacts = {
  current: undefined,
  contract: "v1.12",
  status: statusOf("v1.12.11", false),
  told: fakeResource(ClusterMachineConfigStatus, ID, {
    clusterMachineConfigSha256: "a",
    appliedInBoot: "first",
  }),
  disk: fakeResource(MachineInstallDiskStatus, ID, { disk: "/dev/sda" }),
  image: "factory.example/metal-installer/a:v1.14.0",
  nodeToken: "T",
  boot: "second",
  live: create(MachineStatusSpecSchema, { stage: Stage.MACHINE_STAGE_MAINTENANCE }),
  target: TARGET,
  lock: undefined,
  words: "install: failed to pull the image",
  nowMs: 1_000_000,
};

function plan(changes: Partial<InstallationFacts>) {
  const decision = planMachineInstallation(MACHINE, { ...FAILED, ...changes });
  if (decision.kind !== "write" || "outputs" in decision) throw new Error(decision.kind);
  return decision;
}

/** Plans again with what the plan before wrote. */
function after(
  { spec }: { readonly spec: SpecInit<typeof MachineInstallation> },
  changes: Partial<InstallationFacts> = {},
) {
  return plan({ current: fakeResource(MachineInstallation, ID, spec), ...changes });
}

Deno.test("planMachineInstallation() retries a failed installation and reports the machine's error", () => {
  const first = plan({});
  strictEqual(
    messageOf(first.waiting),
    "the installation failed and is tried again: install: failed to pull the image",
  );
  strictEqual(first.retryAfterMs, 10_000);
  strictEqual(after(first, { nowMs: 1_004_000 }).retryAfterMs, 6_000);
  const second = after(first, { nowMs: 1_010_000 });
  strictEqual(second.spec.retryInBoot, "second");
  // Each further failure waits longer, but no longer than half an hour.
  let latest = second;
  const pauses = Array.from({ length: 12 }, (_, index) => {
    latest = after(latest, { boot: `later ${index}` });
    return (latest.retryAfterMs ?? 0) / 1000;
  });
  deepStrictEqual(pauses.slice(0, 3), [20, 40, 80]);
  strictEqual(pauses.at(-1), 1800);
});

Deno.test("planMachineInstallation() does not reinstall a machine that had Talos installed", () => {
  const installed = plan({ status: statusOf("v1.12.11", true), words: "" });
  deepStrictEqual(installed.spec, { systemDisk: "/dev/sda" });
  // Only an operator can tell whether the disk is gone or was only wiped.
  const lost = after(installed, { words: "" });
  deepStrictEqual([lost.spec, lost.waiting], [{ systemDisk: "/dev/sda" }, undefined]);
});

Deno.test("planMachineInstallation() decides nothing while the machine may still install", () => {
  const running = create(MachineStatusSpecSchema, { stage: Stage.MACHINE_STAGE_INSTALLING });
  for (const changes of [{ boot: "first" }, { live: running }, { live: undefined }]) {
    deepStrictEqual(plan({ ...changes, words: "" }).spec, {});
  }
  deepStrictEqual(plan({ told: undefined }).spec, {});
});

Deno.test("planMachineInstallation() does not take a failed installer's partitions for a system", () => {
  const status = statusOf("v1.12.11", true);
  const seen = plan({ status, boot: "first", words: "" });
  for (const changes of [{ status }, { status, live: undefined }]) {
    const stopped = after(seen, changes);
    deepStrictEqual(
      [stopped.waiting?.code, stopped.spec.systemDisk, stopped.spec.error],
      ["InstallationIncomplete", "", FAILED.words],
    );
    // After a reset from the boot media, the disk is empty.
    strictEqual(after(after(stopped), { nowMs: 1_010_000 }).spec.retryInBoot, "second");
  }
});

const BLANK = { status: statusOf("v1.14.0", false), told: undefined };
const PARTITIONED = { status: statusOf("v1.14.0", true), told: undefined };

Deno.test("planMachineInstallation() calls the installer from Talos 1.14 on, and then reboots", () => {
  const noted = plan(BLANK);
  deepStrictEqual([noted.spec.installingInBoot, noted.action], ["second", undefined]);
  const { action, spec } = after(noted, BLANK);
  ok(action?.kind === "install");
  deepStrictEqual(
    [action.target, action.image, action.disk, action.nodeToken.reveal(), spec.installed],
    [TARGET, FAILED.image, "/dev/sda", "T", false],
  );
  const rebooting = after({ spec: { ...spec, installed: true } }, PARTITIONED);
  strictEqual(rebooting.action?.kind, "reboot");
  strictEqual(after(rebooting, PARTITIONED).action, undefined);
  // A reboot that was accepted but never happened is requested again.
  strictEqual(after(rebooting, { ...PARTITIONED, nowMs: 1_200_000 }).action?.kind, "reboot");
  deepStrictEqual(after(rebooting, { ...PARTITIONED, boot: "third" }).spec, {
    systemDisk: "/dev/sda",
  });
  strictEqual(after(rebooting, { ...BLANK, boot: "third" }).spec.failures, 1);
});

Deno.test("planMachineInstallation() calls the installer of Talos 1.13 for a 1.14 cluster", () => {
  const starts = (version: string, contract: string) =>
    plan({ ...BLANK, status: statusOf(version, false), contract }).spec.installingInBoot;
  deepStrictEqual(
    [starts("v1.13.9", "v1.14"), starts("v1.13.9", "v1.13"), starts("v1.12.11", "v1.14")],
    ["second", undefined, undefined],
  );
});

Deno.test("planMachineInstallation() does not take a system disk for a finished installation", () => {
  const started = plan(BLANK);
  // The server has restarted, and has no session yet.
  const unknown = after(started, { ...PARTITIONED, live: undefined });
  strictEqual(after(unknown, PARTITIONED).action?.kind, "install");
  const afterPowerCut = { ...PARTITIONED, boot: "third" };
  strictEqual(after(after(started, afterPowerCut), afterPowerCut).action?.kind, "install");
});

Deno.test("planMachineInstallation() installs on a wiped disk only in the next boot", () => {
  const wiped = { spec: { installingInBoot: "second", wipedInBoot: "second", error: "I/O" } };
  const { action, waiting } = after(wiped, BLANK);
  deepStrictEqual([action, waiting?.code], [undefined, "InstallationNeedsReboot"]);
  const next = { ...BLANK, boot: "third" };
  strictEqual(after(after(wiped, next), next).action?.kind, "install");
});

Deno.test("planMachineInstallation() overwrites no disk unless one is selected", () => {
  const disk = fakeResource(MachineInstallDiskStatus, ID, { message: "two choices differ" });
  const recent = { status: statusOf("v1.14.0", false), told: undefined, disk };
  const { action, waiting } = after(plan(recent), recent);
  deepStrictEqual([action, messageOf(waiting)], [undefined, "two choices differ"]);
});

Deno.test("planMachineInstallation() overwrites no disk in a locked cluster", () => {
  const locked = {
    status: statusOf("v1.14.0", false),
    told: undefined,
    lock: RolloutReason.ClusterLocked(),
  };
  const { action, waiting } = after(plan(locked), locked);
  deepStrictEqual([action, waiting], [undefined, RolloutReason.ClusterLocked()]);
});

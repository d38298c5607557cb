// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import type { InstallImageSource } from "../../config/install/install_image.ts";
import { machineInstallationController } from "./machine_installation.ts";
import { createMachine, TARGET } from "./testing_disks.ts";

/** Installs on a disk with these arrays, and locks the cluster during one of the calls. */
async function install(arrays: readonly string[], lockedDuring = ""): Promise<[string, unknown]> {
  const { put, member, reader } = createMachine();
  const calls: string[] = [];
  const record = (call: string): void => {
    calls.push(call);
    if (call !== lockedDuring) return;
    put(Cluster, {}, "c", { annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } });
  };
  const unasked = () => Promise.reject(new Error("Unexpected call"));
  const controller = machineInstallationController({
    clock: systemClock,
    installImages: {} as InstallImageSource,
    talos: {
      readDisks: unasked,
      reboot: unasked,
      destroyArray: (_target, path) => Promise.resolve(record(path)),
      install: async (_target, { afterPull }) => {
        record("pull");
        await afterPull?.();
        record("install");
        return { kind: "installed" };
      },
    },
  });
  ok(controller.shape !== "collector");
  const { signal } = new AbortController();
  const inputs = await readInputs(controller.inputs, member, reader);
  const gathered = await controller.gather?.(member, reader, { inputs, signal });
  const facts = { ...inputs, ...gathered, checkDisk: () => Promise.resolve(arrays) };
  const action = { kind: "install", target: TARGET, disk: "/dev/sda" };
  const changes = await controller.act?.(member, action, { facts, signal });
  return [calls.join(" "), changes];
}

Deno.test("a lock stops an installation before its next write to a disk, and is no failure", async () => {
  const arrays = ["md0", "md1"];
  const installed = { installed: true, systemDisk: "/dev/sda", error: "" };
  deepStrictEqual(await install(arrays), ["pull md0 md1 install", installed]);
  deepStrictEqual(await install([], "pull"), ["pull", {}]);
  deepStrictEqual(await install(arrays, "md0"), ["pull md0", {}]);
  deepStrictEqual(await install(arrays, "md1"), ["pull md0 md1", {}]);
});

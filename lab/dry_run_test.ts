// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { ApplyConfigurationRequest_Mode as Mode } from "../proto/gen/talos/machine_pb.ts";
import { createTalosApi } from "../talos/api.ts";
import { applyPatches } from "../talos/config/patch/patch.ts";
import { MachineClients } from "../talos/session.ts";
import { paceAt } from "./machine_core.ts";
import { withControlPlanes } from "./testing_control_plane.ts";
import { DEADLINE_MS, encode, failsWith } from "./testing_machine.ts";

const LABEL = { nodeLabels: { tried: "yes" } };
const FILE = { files: [{ path: "/var/a", content: "a", op: "create", permissions: 0o644 }] };
const TRIAL_MS = 2_000;

for (const [talosVersion, effect] of [["v1.12.11", "reboots"], ["v1.14.1", "atOnce"]] as const) {
  Deno.test(`a dry run on ${talosVersion} answers during another client's try mode, and keeps its rollback`, () =>
    withControlPlanes({ talosVersion, bootstraps: false, pace: paceAt(100) }, async ({ first }) => {
      const session = new MachineClients(await first.connect(), () => true);
      const open = () => session;
      const api = createTalosApi({ open, openDedicated: open, close() {}, closeAll() {} });
      const target = { machineId: "one", address: "", boot: "" };
      const before = await api.readConfiguration(target) ?? "";
      const configWith = (machine: object) =>
        encode(applyPatches(before, [JSON.stringify({ machine })]));
      await session.machine.applyConfiguration({
        data: configWith(LABEL),
        mode: Mode.TRY,
        tryModeTimeout: durationFromMs(TRIAL_MS),
      });

      assert.equal(await api.tryConfiguration(target, encode(before)), "atOnce");
      assert.equal(await api.tryConfiguration(target, configWith(FILE)), effect);
      await assert.rejects(
        api.tryConfiguration(target, configWith({ nodeLabels: { "not a label": "a" } })),
        failsWith("invalidArgument"),
      );

      const id = "v1alpha1";
      const active = { namespace: "config", type: "MachineConfigs.config.talos.dev", id };
      const signal = AbortSignal.timeout(DEADLINE_MS);
      for await (const _ of session.state.watch(active, { signal })) {
        if (await api.readConfiguration(target) === before) return;
      }
      assert.fail("the machine has not rolled back");
    }));
}

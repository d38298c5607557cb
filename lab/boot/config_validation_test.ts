// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { ContainerdNamespace } from "../../proto/gen/talos/common_pb.ts";
import {
  ApplyConfigurationRequest_Mode as Mode,
  ImageService,
  LifecycleService,
} from "../../proto/gen/talos/machine_pb.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { createTestCluster } from "../testing_cluster.ts";
import { configuredApi, encode, maintenanceApi, reach, withMachine } from "../testing_machine.ts";

/** Talos refuses this from 1.13.11. */
const CLOCK = "machine: {time: {servers: [/dev/rtc0]}}";

Deno.test("the installer refuses a configuration by its own rules, and so does its Talos at boot", () =>
  withMachine({ talosVersion: "v1.13.0" }, async (server, machine) => {
    const cluster = await createTestCluster();
    const valid = cluster.config("controlplane", {
      installImage: "ghcr.io/siderolabs/installer:v1.13.0",
    });
    await (await maintenanceApi(server, machine)).applyConfiguration({
      data: encode(valid),
      mode: Mode.AUTO,
    });
    await reach(machine, ({ stage }) => stage === "booting" && machine.installation !== undefined);
    const api = await configuredApi(server, machine, cluster);
    const address = await reach(machine, () => true);
    const channel = await server.connect(address, await cluster.talosCredentials("os:admin"));
    const imageName = "ghcr.io/siderolabs/installer:v1.13.11";
    const containerd = { namespace: ContainerdNamespace.NS_SYSTEM };
    await Array.fromAsync(
      createClient(ImageService, channel).pull({ containerd, imageRef: imageName }),
    );
    const install = async (): Promise<string> => {
      const lines = createClient(LifecycleService, channel).upgrade({ source: { imageName } });
      return (await Array.fromAsync(lines, ({ progress }) => progress?.response.value)).join("");
    };
    const apply = (text: string) =>
      api.applyConfiguration({ data: encode(text), mode: Mode.NO_REBOOT });

    await apply(applyPatches(valid, [CLOCK]));
    assert.match(await install(), /machine configuration is invalid: machine.time.servers/);
    assert.notEqual(machine.installation?.version, "v1.13.11");

    await apply(valid);
    assert.match(await install(), /upgrade done/);
    await apply(applyPatches(valid, [CLOCK]));
    await api.reboot({});
    await reach(machine, ({ version }) => version === "v1.13.11");
    await server.until(() =>
      server.kernelLines.some((line) => line.includes("failed to validate on-disk"))
    );
    assert.equal(machine.view().stage, "booting");
  }));

// SPDX-License-Identifier: AGPL-3.0-or-later

// The adapter's installer calls against an emulated machine.

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { TestServer } from "../../lab/testing.ts";
import { DEADLINE_MS, reach, withMachine } from "../../lab/testing_machine.ts";
import { Secret } from "../../lib/base/redact.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { StorageService } from "../../proto/gen/talos/storage_pb.ts";
import { destroyArray, installSystem } from "../../talos/install.ts";
import { upgradeCalls } from "../../talos/upgrade.ts";
import { clear } from "../../controllers/safety/guards/guards.ts";
import { MachineClients, type TalosSession } from "../../talos/session.ts";

const OPTIONS = { timeoutMs: DEADLINE_MS, signal: new AbortController().signal };
const INSTALLATION = {
  image: "acme/installer:v1.14.0",
  disk: "/dev/vda",
  nodeToken: new Secret("token"),
};

async function connect(server: TestServer, machine: EmulatedMachine): Promise<TalosSession> {
  const channel = await server.connect(
    await reach(machine, ({ stage }) => stage === "maintenance"),
  );
  return new MachineClients(channel, () => false);
}

Deno.test("an installer image without a registry host installs and upgrades", () =>
  withMachine({ talosVersion: "v1.14.0" }, async (server, machine) => {
    const session = await connect(server, machine);
    deepStrictEqual(await installSystem(session, INSTALLATION, OPTIONS), { kind: "installed" });
    const target = clear({ machineId: machine.uuid, address: "", boot: "" }, {
      operation: "install",
    }, { lock: undefined });
    const calls = upgradeCalls({ open: () => session });
    const upgrade = {
      image: "acme/installer:v1.14.1",
      running: "1.14.0",
      state: "healthy",
      hasEtcd: false,
      hasInstallArgs: false,
    } as const;
    await calls.pullInstaller(target, upgrade, OPTIONS);
    deepStrictEqual(await calls.replaceSystem(target, upgrade, OPTIONS), { kind: "installed" });
    strictEqual(machine.installation?.version, "v1.14.1");
  }));

Deno.test("the member of an array takes no wipe or installation until the array is destroyed", () => {
  const disks = [{ name: "vda" }, { name: "md0", members: ["vda"] }, {
    name: "md1",
    members: ["md0"],
  }]
    .map((disk) => ({ ...disk, sizeBytes: 50e9, transport: "" }));
  const hardware = hardwareOf("raid", 1, { disks });
  return withMachine({ talosVersion: "v1.14.0", hardware }, async (server, machine) => {
    const session = await connect(server, machine);
    const storage = createClient(StorageService, session.channel);
    await rejects(
      storage.blockDeviceWipe({ devices: [{ device: "vda" }] }),
      /in use by disk "md0"/,
    );
    match(JSON.stringify(await installSystem(session, INSTALLATION, OPTIONS)), /resource busy/);
    for (const refused of ["md1", "/dev/vda", "/dev/md0"]) {
      await rejects(destroyArray(session, refused, OPTIONS), { code: "aborted" });
    }
    for (const array of ["/dev/md1", "/dev/md0"]) await destroyArray(session, array, OPTIONS);
    deepStrictEqual(await installSystem(session, INSTALLATION, OPTIONS), { kind: "installed" });
  });
});

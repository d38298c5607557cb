// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { LABEL_CACHED_MACHINE, LABEL_INVALID_STATE } from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  TalosExtensionStatus,
  TalosPlatformMetadata,
  TalosVersion,
} from "../../../resources/talos_cache/runtime.ts";
import { describeContent } from "../../../resources/machine/disks.ts";
import { TalosDiscoveredVolume, TalosDisk } from "../../../resources/talos_cache/hardware.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { machineStatusController } from "./machine_status.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const COPY = { labels: { [LABEL_CACHED_MACHINE]: ID } };

function schematic(version: string) {
  return { metadata: { name: "schematic", version } };
}

Deno.test("a machine keeps its initial schematic and Talos version", async () => {
  await using harness = startHarness(machineStatusController());
  const settle = async () => {
    await harness.settled();
    const spec = (await harness.find(MachineStatus, ID))?.spec;
    return [
      spec?.schematic?.initialSchematic,
      spec?.schematic?.fullId,
      spec?.initialTalosVersion,
      spec?.talosVersion,
    ];
  };
  await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
  deepStrictEqual(await settle(), [undefined, undefined, "", ""]);

  // An image without a schematic does not set the initial schematic.
  await harness.create(TalosVersion, `${ID}/version`, { version: "v1.12.0" }, COPY);
  deepStrictEqual(await settle(), ["", "", "v1.12.0", "v1.12.0"]);

  await harness.create(TalosExtensionStatus, `${ID}/0`, schematic("first"), COPY);
  deepStrictEqual(await settle(), ["first", "first", "v1.12.0", "v1.12.0"]);

  await harness.update(TalosExtensionStatus, `${ID}/0`, schematic("second"));
  await harness.update(TalosVersion, `${ID}/version`, { version: "v1.12.1" });
  deepStrictEqual(await settle(), ["first", "second", "v1.12.0", "v1.12.1"]);
});

Deno.test("only a disconnected machine shows why its join request was refused", async () => {
  await using harness = startHarness(machineStatusController());
  await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: false });
  await harness.create(JoinRefusal, ID, { reason: "it came without its node token" });
  const lastError = async () => {
    await harness.settled();
    return (await harness.find(MachineStatus, ID))?.spec.lastError;
  };
  deepStrictEqual(await lastError(), "it came without its node token");
  await harness.update(Machine, ID, { managementAddress: "fdae::2", connected: true });
  deepStrictEqual(await lastError(), "");
});

Deno.test("the first status of a session shows its error, its refusal and its architecture", async () => {
  const cases = [
    [{ architecture: "amd64" }, ["amd64", "", false]],
    [{ architecture: "arm64" }, ["arm64", "", false]],
    [{ architecture: "amd64", lastError: "no answer" }, ["amd64", "no answer", false]],
    [{ architecture: "amd64", credentialsRefused: true }, ["amd64", "", true]],
  ] as const;
  for (const [session, shown] of cases) {
    await using harness = startHarness(machineStatusController());
    await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
    await harness.create(TalosSessionStatus, ID, { architecture: "amd64" });
    await harness.settled();
    // Simulates a server restart.
    await harness.destroy(TalosSessionStatus, ID);
    await harness.settled();
    await harness.create(TalosSessionStatus, ID, session);
    await harness.settled();
    const { spec, metadata } = await harness.find(MachineStatus, ID) ?? {};
    const labels = metadata?.labels ?? {};
    deepStrictEqual([spec?.hardware?.arch, spec?.lastError, LABEL_INVALID_STATE in labels], shown);
  }
});

Deno.test("a working session clears the error and the refusal from before a restart", async () => {
  for (const fault of [{ lastError: "no answer" }, { credentialsRefused: true }]) {
    await using harness = startHarness(machineStatusController(), {
      startup: { isBusy: () => true, maxMs: 3_600_000 },
    });
    await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
    await harness.create(TalosSessionStatus, ID, { architecture: "amd64", ...fault });
    const shown = ({ spec, metadata }: Resource<typeof MachineStatus>) =>
      spec.lastError !== "" || LABEL_INVALID_STATE in metadata.labels;
    await harness.eventually(MachineStatus, ID, (status) => ok(shown(status)));
    await harness.stop();
    await harness.destroy(TalosSessionStatus, ID);
    await harness.restart();
    await harness.create(TalosSessionStatus, ID, { architecture: "amd64" });
    await harness.eventually(MachineStatus, ID, (status) => ok(!shown(status)));
  }
});

Deno.test("a machine keeps its initial extensions, and its first platform tags as labels", async () => {
  await using harness = startHarness(machineStatusController());
  const tags = { team: "a", "omni.sidero.dev/cluster": "prod" };
  await harness.create(TalosVersion, `${ID}/version`, { version: "v1.12.0" }, COPY);
  await harness.create(TalosExtensionStatus, `${ID}/0`, { metadata: { name: "zfs" } }, COPY);
  await harness.create(TalosPlatformMetadata, `${ID}/platform`, { tags }, COPY);
  await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
  await harness.settled();
  await harness.update(TalosExtensionStatus, `${ID}/0`, { metadata: { name: "drbd" } });
  await harness.update(TalosPlatformMetadata, `${ID}/platform`, { tags: { team: "b", late: "" } });
  await harness.settled();
  const status = await harness.find(MachineStatus, ID);
  const { extensions, initialState } = status?.spec.schematic ?? {};
  deepStrictEqual([extensions, initialState?.extensions], [["drbd"], ["zfs"]]);
  deepStrictEqual(
    [...Object.keys(tags), "late"].map((name) => status?.metadata.labels[name]),
    ["a", undefined, undefined],
  );
});

Deno.test("platform tags that were ignored do not become labels after a reboot", async () => {
  await using harness = startHarness(machineStatusController());
  await harness.create(TalosVersion, `${ID}/version`, { version: "v1.12.0" }, COPY);
  await harness.create(TalosPlatformMetadata, `${ID}/platform`, {}, COPY);
  await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
  await harness.settled();
  await harness.destroy(TalosPlatformMetadata, `${ID}/platform`);
  await harness.settled();
  await harness.create(TalosPlatformMetadata, `${ID}/platform`, { tags: { team: "a" } }, COPY);
  await harness.settled();
  const status = await harness.find(MachineStatus, ID);
  deepStrictEqual([status?.spec.platformMetadata?.tags, status?.metadata.labels.team], [
    { team: "a" },
    undefined,
  ]);
});

Deno.test("the disks of a free machine have unknown content while it refuses the server", async () => {
  await using harness = startHarness(machineStatusController());
  await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
  await harness.create(TalosDisk, `${ID}/vda`, { devPath: "/dev/vda" }, COPY);
  await harness.create(TalosDiscoveredVolume, `${ID}/vda`, { devPath: "/dev/vda" }, COPY);
  await harness.create(TalosSessionStatus, ID, {});
  const seen: string[] = [];
  for (const credentialsRefused of [true, false]) {
    await harness.update(TalosSessionStatus, ID, { credentialsRefused });
    await harness.settled();
    const [disk] = (await harness.find(MachineStatus, ID))?.spec.hardware?.blockdevices ?? [];
    seen.push(describeContent(disk?.content));
  }
  deepStrictEqual(seen, ["unknown content", "no known format"]);
});

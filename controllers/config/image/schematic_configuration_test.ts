// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { fakeResource, type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_SCHEMATIC_ERROR,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
} from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosExtensionStatus, TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import {
  ExtensionsConfiguration,
  SchematicConfiguration,
} from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import { argumentName } from "../../../resources/talos/kernel_arguments.ts";
import type { SchematicPort } from "./schematic_change.ts";
import {
  planSchematicConfiguration,
  schematicConfigurationController,
  type SchematicFacts,
} from "./schematic_configuration.ts";
import { schematicParts } from "../../../talos/config/schematic_text.ts";
import { siteArgumentsOf } from "./site_arguments.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const IN_CLUSTER = { labels: { [LABEL_CLUSTER]: "c" } };
const KERNEL_ARGS = ["siderolink.api=grpc://batuta.example:8090?jointoken=secret"];
const SERVER_ARG = "siderolink.api=grpc://batuta.example:8090";
const RUNNING = "a".repeat(64);
const MADE = "b".repeat(64);

/** A fake image factory that stores uploaded schematics and can be made unreachable. */
function fakeFactory(known: Record<string, string> = {}) {
  const factory = {
    isThere: true,
    uploads: [] as string[],
    upload: (schematic: Uint8Array) => {
      if (!factory.isThere) return Promise.reject(new CodedError("unavailable", "It is away"));
      factory.uploads.push(new TextDecoder().decode(schematic));
      return Promise.resolve(MADE);
    },
    names: (kind: string, version: string) => {
      if (!factory.isThere) return Promise.reject(new CodedError("unavailable", "It is away"));
      const names = kind === "overlays" ? ["rpi_generic"] : ["siderolabs/i915", "siderolabs/zfs"];
      return Promise.resolve(version === "1.14.0" ? [] : names);
    },
    read: (id: string) => Promise.resolve(known[id] ?? ""),
  };
  return factory satisfies SchematicPort;
}

async function startWith(
  schematics: SchematicPort,
  extraInfo: string,
  status = {},
): Promise<Harness> {
  const harness = startHarness(
    schematicConfigurationController({
      schematics,
      installImages: { factoryHost: "", template: undefined },
    }),
  );
  await harness.create(Cluster, "c", { talosVersion: "1.12.11" });
  await harness.create(MachineJoinConfig, ID, { config: { kernelArgs: KERNEL_ARGS } });
  const metadata = { name: "schematic", version: RUNNING, extraInfo };
  await harness.create(TalosExtensionStatus, `${ID}/0`, { metadata }, {
    labels: { [LABEL_CACHED_MACHINE]: ID },
  });
  await harness.create(MachineStatus, ID, { schematic: { fullId: RUNNING }, ...status });
  await harness.create(ClusterMachine, ID, {}, IN_CLUSTER);
  return harness;
}

Deno.test("a machine gets an image with the server's address, built once", async () => {
  const factory = fakeFactory();
  await using harness = await startWith(
    factory,
    "customization: {systemExtensions: {officialExtensions: [siderolabs/i915]}}",
  );
  const { spec } = await harness.eventually(SchematicConfiguration, ID);
  strictEqual(spec.schematicId, MADE);
  await harness.update(MachineStatus, ID, { schematic: { fullId: RUNNING }, connected: true });
  await harness.settled();
  strictEqual(factory.uploads.length, 1);
  match(factory.uploads[0] ?? "", /siderolink\.api=grpc:\/\/batuta\.example/);
  match(factory.uploads[0] ?? "", /siderolabs\/i915/);
  doesNotMatch(factory.uploads[0] ?? "", /jointoken/);
});

Deno.test("a machine reports why it waits for its image, and continues automatically", async () => {
  const factory = fakeFactory();
  factory.isThere = false;
  await using harness = await startWith(factory, "");
  const { reason } = await harness.eventuallyWaits(
    "config.SchematicConfigurationController",
    ID,
    ({ reason }) => match(reason, /the machine rejoins this server/),
  );
  match(reason, /It is away/);
  match(reason, /imageFactory\.installerImage/);
  factory.isThere = true;
  await harness.eventually(SchematicConfiguration, ID);
});

Deno.test("a schematic is read from the factory if the machine reports only its ID", async () => {
  const factory = fakeFactory({ [RUNNING]: "overlay: {name: rpi_generic, image: a}\n" });
  await using harness = await startWith(factory, "");
  await harness.eventually(SchematicConfiguration, ID);
  match(factory.uploads[0] ?? "", /rpi_generic/);
});

Deno.test("a machine keeps its image while its status is still from the previous boot", async () => {
  const factory = fakeFactory();
  await using harness = await startWith(factory, "customization: {}");
  await harness.eventually(SchematicConfiguration, ID);
  const copy = { labels: { [LABEL_CACHED_MACHINE]: ID } };
  await harness.create(TalosVersion, `${ID}/version`, { version: "v1.12.11" }, copy);
  const metadata = { name: "schematic", version: MADE, extraInfo: factory.uploads[0] ?? "" };
  await harness.update(TalosExtensionStatus, `${ID}/0`, { metadata }, copy);
  await harness.settled();
  strictEqual((await harness.find(SchematicConfiguration, ID))?.spec.schematicId, MADE);
});

/** An uninstalled machine of a cluster, unless changed. */
function plan(
  changes: Partial<SchematicFacts>,
  { version = "1.12.11", template = undefined as (() => string) | undefined } = {},
) {
  return planSchematicConfiguration(fakeResource(ClusterMachine, ID, {}, IN_CLUSTER), {
    cluster: fakeResource(Cluster, "c", { talosVersion: version }),
    status: fakeResource(MachineStatus, ID, { schematic: { fullId: RUNNING } }),
    joinConfig: fakeResource(MachineJoinConfig, ID, { config: { kernelArgs: KERNEL_ARGS } }),
    running: "customization: {}\n",
    current: undefined,
    offered: undefined,
    ...changes,
  }, template);
}

Deno.test("planSchematicConfiguration() needs a factory only where an image must be made", () => {
  const installed = fakeResource(MachineStatus, ID, {
    schematic: { fullId: RUNNING },
    hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
  });
  const cases = {
    "nothing else": plan({}),
    "an image that leads back": plan({
      running: `customization: {extraKernelArgs: ["${SERVER_ARG}"]}`,
    }),
    "a site's own images": plan({}, { template: () => "registry.example/installer:v1.12.11" }),
    "an installer that copies arguments": plan({}, { version: "1.9.5" }),
    "an installed machine": plan({ status: installed }),
  };
  deepStrictEqual(
    Object.entries(cases).map(([what, decision]) => [
      what,
      decision.kind === "write" && decision.action !== undefined,
      decision.kind === "write" && decision.spec.schematicId,
    ]),
    Object.keys(cases).map((what, index) => [what, index === 0, index === 0 ? "" : RUNNING]),
  );
});

Deno.test("planSchematicConfiguration() keeps what a machine was installed with", () => {
  const current = fakeResource(SchematicConfiguration, ID, {
    schematicId: MADE,
    inputsHash: "old",
  });
  const status = fakeResource(MachineStatus, ID, {
    // Between the installation and the reboot, the machine reports the schematic of its boot media.
    schematic: { fullId: RUNNING },
    hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
  });
  const decision = plan({ current, status });
  strictEqual(decision.kind === "write" && decision.spec.schematicId, MADE);
});

const INSTALLED = {
  talosVersion: "v1.12.11",
  hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
};

Deno.test("planSchematicConfiguration() replaces an image without TLS from a former cluster", () => {
  const kernelArgs = [SERVER_ARG.replace("grpc:", "https:")];
  const decision = plan({
    status: fakeResource(MachineStatus, ID, { ...INSTALLED, schematic: { fullId: RUNNING } }),
    joinConfig: fakeResource(MachineJoinConfig, ID, { config: { kernelArgs } }),
    running: `customization: {extraKernelArgs: ["${SERVER_ARG}"]}`,
  });
  deepStrictEqual(decision.kind === "write" && decision.action?.joinArgs, kernelArgs);
});

const BOARD = `overlay: {name: rpi_generic, image: a}
customization:
  extraKernelArgs: [quiet, "${KERNEL_ARGS[0]}"]
  meta: [{key: 12, value: rack}]
  systemExtensions: {officialExtensions: [siderolabs/i915]}
`;

/** The schematic and its version, or else the error, once all is done. */
async function decision(harness: Harness): Promise<string> {
  await harness.settled();
  const { metadata, spec } = await harness.eventually(SchematicConfiguration, ID);
  return metadata.annotations[ANNOTATION_SCHEMATIC_ERROR] ??
    `${spec.schematicId[0]} ${spec.talosVersion}`;
}

async function startBoard(factory: SchematicPort, version = "v1.12"): Promise<Harness> {
  const harness = await startWith(factory, BOARD, INSTALLED);
  await harness.create(ClusterConfigVersion, "c", { version });
  strictEqual(await decision(harness), "a 1.12.11");
  return harness;
}

Deno.test("requested settings change their part of a schematic, and are reverted without the factory", async () => {
  const factory = fakeFactory();
  await using harness = await startBoard(factory);
  await harness.create(ExtensionsConfiguration, "all", { extensions: ["i915"] }, IN_CLUSTER);
  strictEqual(await decision(harness), "a 1.12.11");
  const own = { labels: { ...IN_CLUSTER.labels, [LABEL_CLUSTER_MACHINE]: ID } };
  await harness.create(ExtensionsConfiguration, "own", { extensions: ["zfs"] }, own);
  strictEqual(await decision(harness), "b 1.12.11");
  const made = factory.uploads.at(-1) ?? "";
  deepStrictEqual(schematicParts(made), {
    extensions: ["siderolabs/zfs"],
    args: ["quiet", SERVER_ARG],
    overlay: "rpi_generic",
  });
  match(made, /key: 12\s+value: rack/);
  factory.isThere = false;
  await harness.update(ExtensionsConfiguration, "own", { extensions: [] }, own);
  match(await decision(harness), /needs the image factory: It is away/);
  await harness.update(ExtensionsConfiguration, "own", { extensions: ["i915"] }, own);
  strictEqual(await decision(harness), "a 1.12.11");
});

Deno.test("a version change is validated against the factory's lists if it is reachable", async () => {
  const factory = fakeFactory();
  await using harness = await startBoard(factory);
  await harness.update(Cluster, "c", { talosVersion: "1.14.0" });
  match(
    await decision(harness),
    /no extension "siderolabs\/i915" for 1.14.0; .*no overlay "rpi_generic"/,
  );
  factory.isThere = false;
  await harness.update(Cluster, "c", { talosVersion: "1.13.9" });
  strictEqual(await decision(harness), "a 1.13.9");
});

Deno.test("a schematic from an annotation replaces the machine's own", async () => {
  const id = "c".repeat(64);
  const factory = fakeFactory({ [id]: "customization: {meta: [{key: 12, value: hall}]}" });
  await using harness = await startBoard(factory);
  await harness.create(MachineSetNode, ID, {}, { annotations: { [SETTINGS.schematic.key]: id } });
  strictEqual(await decision(harness), "b 1.12.11");
  match(factory.uploads.at(-1) ?? "", /value: hall.*siderolink\.api/s);
});

Deno.test("kernel arguments are refused for a machine that would not boot with them", async () => {
  await using harness = await startBoard(fakeFactory(), "v1.11");
  await harness.create(KernelArgs, ID, { args: ["nosmt"] });
  match(await decision(harness), /command line of its image/);
});

Deno.test("an installed image loses its join token with the next upgrade, and not before", async () => {
  const factory = fakeFactory();
  await using harness = await startBoard(factory);
  await harness.update(Cluster, "c", { talosVersion: "1.13.9" });
  strictEqual(await decision(harness), "b 1.13.9");
  deepStrictEqual(schematicParts(factory.uploads.at(-1) ?? "").args, ["quiet", SERVER_ARG]);
  // A rollback before this machine was upgraded must not reboot it, with or without the factory.
  factory.isThere = false;
  await harness.update(Cluster, "c", { talosVersion: "1.12.11" });
  strictEqual(await decision(harness), "a 1.12.11");
});

Deno.test("a machine that is installed or upgraded on joining gets no join token", async () => {
  for (const status of [{}, { ...INSTALLED, talosVersion: "v1.11.6" }]) {
    const factory = fakeFactory();
    await using harness = await startWith(factory, BOARD, status);
    strictEqual(await decision(harness), "b 1.12.11");
    deepStrictEqual(schematicParts(factory.uploads.at(-1) ?? "").args, ["quiet", SERVER_ARG]);
  }
});

Deno.test("KernelArgs keep the proxy and the link names, unless they set them", async () => {
  const [proxy, names] = ["talos.environment=https_proxy=http://proxy:3128", "net.ifnames=0"];
  const factory = fakeFactory();
  const text = `customization: {extraKernelArgs: [quiet, "${proxy}", ${names}, "${SERVER_ARG}"]}`;
  await using harness = await startWith(factory, text, INSTALLED);
  await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
  await harness.create(KernelArgs, ID, { args: ["quiet"] });
  strictEqual(await decision(harness), "a 1.12.11");
  const argsWith = async (...args: string[]) => {
    await harness.update(KernelArgs, ID, { args });
    await harness.settled();
    return schematicParts(factory.uploads.at(-1) ?? "").args;
  };
  deepStrictEqual(await argsWith("nosmt"), ["nosmt", proxy, names, SERVER_ARG]);
  deepStrictEqual(await argsWith("net.ifnames=1"), ["net.ifnames=1", proxy, SERVER_ARG]);
});

Deno.test("an image that no factory has built keeps the extensions that the factory offers", async () => {
  const schematic = { invalid: true, extensions: ["zfs", "i915-ucode", "own", "modules.dep"] };
  for (const status of [{}, INSTALLED]) {
    const factory = fakeFactory();
    await using harness = await startWith(factory, "", { ...status, schematic });
    await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
    await harness.settled();
    await harness.update(Cluster, "c", { talosVersion: "1.13.9" });
    strictEqual(await decision(harness), "b 1.13.9");
    const { extensions } = schematicParts(factory.uploads[0] ?? "");
    deepStrictEqual(extensions, ["siderolabs/i915", "siderolabs/zfs"]);
  }
});

Deno.test("the installed image gets the site's CA and proxy if the machine booted with them", () => {
  const proxy = { url: "http://proxy:3128", username: "", passwordRevision: "", noProxy: [] };
  const site = {
    caBundle: "certificates",
    mirrors: [],
    timeServers: [],
    proxy: { ...proxy, forServer: true },
  };
  const namesFor = (...cmdline: string[]) => {
    const made = plan({ siteArgs: siteArgumentsOf(cmdline, site) });
    const args = made.kind === "write" ? made.action?.joinArgs ?? [] : [];
    doesNotMatch(args.join(), /private/);
    return args.map(argumentName).filter((name) => /config|https_proxy/.test(name));
  };
  deepStrictEqual(namesFor("quiet", "talos.config=none"), []);
  deepStrictEqual(namesFor("talos.config=http://192.0.2.1/site"), ["talos.config.inline"]);
  deepStrictEqual(
    namesFor("talos.config.inline=private", "talos.environment=https_proxy=http://private"),
    ["talos.environment=https_proxy", "talos.config.inline"],
  );
});

Deno.test("an adopted machine keeps its image, in whichever order it reports its facts", async () => {
  const { talosVersion, hardware } = INSTALLED;
  for (const first of [{ talosVersion }, { hardware }]) {
    await using harness = await startWith(fakeFactory(), BOARD, { schematic: undefined });
    await harness.update(Cluster, "c", { talosVersion: "1.12.11" }, {
      annotations: { [ANNOTATION_IMPORT_IN_PROGRESS]: "" },
    });
    await harness.create(ClusterConfigVersion, "c", { version: "v1.12" });
    await harness.create(ExtensionsConfiguration, "all", { extensions: ["i915"] }, IN_CLUSTER);
    for (const status of [first, INSTALLED]) {
      await harness.update(MachineStatus, ID, { schematic: { fullId: RUNNING }, ...status });
      await harness.settled();
    }
    strictEqual(await decision(harness), "a 1.12.11");
  }
});

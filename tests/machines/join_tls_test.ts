// SPDX-License-Identifier: AGPL-3.0-or-later

// Machines join a server whose join port has a certificate from the built-in join CA.

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  notStrictEqual,
  ok,
  rejects,
} from "node:assert/strict";
import { startMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { findResources, listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { StrangerRefusal } from "../../resources/link/admission.ts";
import { ProviderJoinConfig, SiderolinkAPIConfig } from "../../resources/link/join_config.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { makeJoinConfig } from "../../talos/config/join_config.ts";
import { schematicParts } from "../../talos/config/schematic_text.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { makeCluster, type SecuredSite, startSecuredSite } from "../support/secured_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { PACE } from "../support/talos_site.ts";
import { MachineMaintenanceConfig } from "../../resources/config/machine_config.ts";
import { ANNOTATION_JOIN_TRANSPORT } from "../../resources/labels.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";

function boot(options: MachineOptions) {
  const machine = startMachine({ bindAddress: "127.0.0.1", pace: PACE, ...options });
  return Object.assign(machine, { [Symbol.asyncDispose]: () => machine.close() });
}

function mediaOf(schematicText: string): MachineOptions {
  return { kernelArgs: schematicParts(schematicText).args.join(" "), schematicText };
}

function startSite(more: Record<string, unknown> = {}): Promise<SecuredSite> {
  return startSecuredSite(more, "https");
}

Deno.test("boot media, the join configuration, network boot and a provider's image have the CA", async () => {
  await using cleanup = new AsyncDisposableStack();
  const bindAddress = `127.0.0.1:${freeTcpPort()}`;
  const cacheDirectory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const netboot = { enabled: true, bindAddress, cacheDirectory, talosVersion: TALOS_VERSION };
  const site = cleanup.use(
    await startSite({
      netboot: { ...netboot, allowedNetworks: ["127.0.0.0/8"] },
      site: { timeServers: ["ntp.example.org"] },
      infraProviders: [{ id: "vms" }],
    }),
  );
  const { management } = await site.as("ci", "Admin");
  const media = async (talosVersion: string): Promise<MachineOptions> => ({
    ...mediaOf((await management.createSchematic({ talosVersion })).schematicYml),
    talosVersion: `v${talosVersion}`,
  });
  await rejects(media("1.7.7"), /Talos before 1.8 cannot trust/);
  const join = await management.getMachineJoinConfig({});
  const provider = await site.as("infra-provider:vms", "InfraProvider");
  const request = async (customization: object): Promise<MachineOptions> => {
    const rawSchematic = new TextEncoder().encode(JSON.stringify({ customization }));
    return mediaOf(
      (await provider.management.createSchematicFromRaw({ rawSchematic })).schematicYml,
    );
  };
  const [api] = listResources(site.state, SiderolinkAPIConfig);
  const byProvider = (ca = "") =>
    makeJoinConfig({
      apiUrl: api?.spec.machineApiAdvertisedUrl ?? "",
      joinToken: peekResource(site.state, ProviderJoinConfig, "vms")?.spec.joinToken ?? "",
      ca,
      infraProvider: "vms",
      eventSinkPort: 8091,
      logServerPort: 8092,
    });
  // The SDK puts the CA into user data, but not into kernel arguments.
  const provided = [
    await request({ extraKernelArgs: byProvider().kernelArgs }),
    await request({ embeddedMachineConfiguration: byProvider().config }),
    { ...await request({}), userData: byProvider(api?.spec.trustedRoots).config },
  ].map((options) => cleanup.use(boot({ ...options, talosVersion: `v${TALOS_VERSION}` })));
  const machines = [
    await media(TALOS_VERSION),
    await media("1.9.6"),
    { kernelArgs: join.kernelArgs.join(" ") },
    { kernelArgs: "", userData: join.config },
    { kernelArgs: "", netbootUrl: `http://${bindAddress}/boot.ipxe` },
  ].map((options) => cleanup.use(boot(options)));
  for (const { uuid } of machines) await untilInventoried(site.state, uuid);
  await within(
    DEADLINE_MS,
    "the provider's machines have joined",
    () => provided.every(({ uuid }) => peekResource(site.state, Link, uuid)),
  );
  // The server's own documents must not replace the CA.
  const [, , inline] = machines;
  await within(
    DEADLINE_MS,
    "the site settings are applied",
    () => !!peekResource(site.state, MachineMaintenanceConfig, inline?.uuid ?? ""),
  );
  match(inline?.config ?? "", /name: batuta-join[^]*ntp\.example/);
});

Deno.test("a machine without the CA sends no token, and is listed with the reason", async () => {
  await using site = await startSite();
  const stock = site.kernelArgs.replace(/ talos\.config\.inline=\S+/, "");
  notStrictEqual(stock, site.kernelArgs);
  await using machine = boot({ kernelArgs: stock });
  await within(
    DEADLINE_MS,
    "the refusal is listed",
    () => listResources(site.state, StrangerRefusal).length > 0,
  );
  match(
    listResources(site.state, StrangerRefusal)[0]?.spec.reason ?? "",
    /lacks the server's join CA/,
  );
  deepStrictEqual(listResources(site.state, Link), []);
  await machine.close();
  await using _corrected = boot({ kernelArgs: site.kernelArgs });
  await within(
    DEADLINE_MS,
    "the refusal is gone",
    () => listResources(site.state, StrangerRefusal).length === 0,
  );
});

Deno.test("a machine keeps the CA in its configuration, and in its image for after a reset", async () => {
  await using site = await startSite();
  await using machine = boot({ kernelArgs: site.kernelArgs });
  await makeCluster(site, machine.uuid);
  match(machine.config ?? "", /name: batuta-join/);
  const installed = machine.bootId;
  await site.state.teardown(refOf(Cluster, CLUSTER), { owner: "" });
  await within(DEADLINE_MS, "the reset machine is back", () => {
    const status = peekResource(site.state, MachineStatus, machine.uuid)?.spec;
    return machine.bootId !== installed && !peekResource(site.state, Cluster, CLUSTER) &&
      status?.maintenance === true && status.connected;
  });
  ok(machine.config?.includes("name: batuta-join"));
  doesNotMatch(machine.config ?? "", /jointoken/);
});

Deno.test("disk encryption is refused before the cluster exists, with the ways out", async () => {
  await using site = await startSite({ kms: { enabled: true } });
  const { state } = await site.as("ci", "Admin");
  await rejects(
    createCluster(state, [], [], { diskEncryption: true }),
    /unable to boot: .*public certificate.*--join-transport plaintext/,
  );
  deepStrictEqual(listResources(site.state, Cluster), []);
});

Deno.test("only the provider that selects plaintext gets that URL, and its machine joins", async () => {
  await using site = await startSite({ infraProviders: [{ id: "old" }, { id: "new" }] });
  const urlFor = async (name: string, role: "Admin" | "InfraProvider" = "InfraProvider") => {
    const [api] = await findResources((await site.as(name, role)).state, SiderolinkAPIConfig);
    return api?.spec.machineApiAdvertisedUrl ?? "";
  };
  await putResource((await site.as("ci", "Admin")).state, InfraProvider, {
    id: "old",
    spec: {},
    annotations: { [ANNOTATION_JOIN_TRANSPORT]: "plaintext" },
  });
  match(await urlFor("infra-provider:new"), /^https:/);
  match(await urlFor("admin", "Admin"), /^https:/);
  const { config: userData } = makeJoinConfig({
    apiUrl: await urlFor("infra-provider:old"),
    joinToken: peekResource(site.state, ProviderJoinConfig, "old")?.spec.joinToken ?? "",
    infraProvider: "old",
    eventSinkPort: 8091,
    logServerPort: 8092,
  });
  await using machine = boot({ kernelArgs: "", userData });
  await within(DEADLINE_MS, "it has joined", () => !!peekResource(site.state, Link, machine.uuid));
});

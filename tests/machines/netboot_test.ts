// SPDX-License-Identifier: AGPL-3.0-or-later

// Network boot with files from the image factory. `air_gapped_test.ts` covers bundles.

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  notStrictEqual,
  ok,
  rejects,
  strictEqual,
} from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { dnsmasqConfig } from "../../cli/ctl/site/dnsmasq.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, peekResource, putResource, replaceResource } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { startMachine } from "../../lab/machine.ts";
import {
  ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN,
  ANNOTATION_READMIT_FROM,
  ANNOTATION_READMIT_FROM_DISK,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_HARDWARE_UUID,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { DetachedMachine, Link } from "../../resources/link/link.ts";
import { JoinRefusal, MachineReadmission } from "../../resources/link/admission.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { connectImageFactory } from "../../server/api/schematics.ts";
import { tokenlessSchematic } from "../../server/machine_services/netboot/schematic.ts";
import { createBootTokens } from "../../server/machine_services/netboot/tokens.ts";
import { startSecuredSite } from "../support/secured_cluster.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { RECENT_TALOS_VERSION, TALOS_VERSION, within } from "../support/server_process.ts";

async function start(cleanup: AsyncDisposableStack, netboot: object = {}, more: object = {}) {
  const bindAddress = `127.0.0.1:${freeTcpPort()}`;
  const cacheDirectory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const { state } = cleanup.use(
    await startSecuredSite({
      api: { bindAddress: "127.0.0.1:0", tls: { enabled: false } },
      site: { timeServers: ["ntp.example.org"], proxy: { url: "http://proxy.example.org:3128" } },
      netboot: {
        enabled: true,
        bindAddress,
        cacheDirectory,
        allowedNetworks: ["127.0.0.0/8"],
        talosVersion: TALOS_VERSION,
        kernelArgs: ["console=ttyS0"],
        maximumPendingTokens: 2,
        ...netboot,
      },
      ...more,
    }),
  );
  const get = async (path: string): Promise<string> =>
    await (await fetch(`http://${bindAddress}${path}`, { headers: { connection: "close" } }))
      .text();
  return { state, get, url: `http://${bindAddress}/boot.ipxe` };
}

Deno.test("a machine boots from the network with a token of its own", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, get, url } = await start(cleanup);
  const boot = (options: Parameters<typeof startMachine>[0]) =>
    cleanup.adopt(startMachine({ bindAddress: "127.0.0.1", ...options }), (each) => each.close());
  const machine = boot({ kernelArgs: "", netbootUrl: url, talosVersion: "v1.9.0" });
  await untilInventoried(state, machine.uuid);
  strictEqual(machine.view().version, `v${TALOS_VERSION}`);
  match(machine.config ?? "", /ntp\.example\.org/);

  const script = await get(`/machine.ipxe?uuid=${machine.uuid.toUpperCase()}&arch=i386`);
  match(
    script,
    /^kernel \S+amd64\/kernel .*pti=on.* talos.environment=https_proxy=.* console=ttyS0$/m,
  );
  strictEqual(script.split("siderolink.api=").length, 2);
  match(await get(`/machine.ipxe?uuid=${machine.uuid}&arch=arm64`), /arm64\/initramfs/);
  const initramfs = await get(`/files/v${TALOS_VERSION}/amd64/initramfs`);
  match(initramfs, /^customization:/m);
  doesNotMatch(initramfs, /jointoken/);

  const other = boot({ kernelArgs: /siderolink\.api=\S+/.exec(script)?.[0] ?? "" });
  await within(
    DEADLINE_MS,
    "another machine is refused",
    () => listResources(state, JoinRefusal).length > 0,
  );
  strictEqual(peekResource(state, Link, other.uuid), undefined);

  const ask = () => get(`/machine.ipxe?uuid=${crypto.randomUUID()}`);
  const scripts = await Promise.all([ask(), ask(), ask()]);
  deepStrictEqual(scripts.map((text) => text.includes("jointoken")).sort(), [false, true, true]);
  match(scripts.join(""), /netboot.maximumPendingTokens\nsleep 30\nchain /);
  for (const uuid of ["", "a%0Ashell", "${x}"]) {
    match(await get(`/machine.ipxe?uuid=${uuid}`), /^#!ipxe\necho .* no UUID\nexit 1\n$/);
  }
  strictEqual(await get("/files/v1/amd64/../../../state"), "Not Found\n");
});

Deno.test("network boot gives a token only to the address of a readmission", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, get } = await start(cleanup);
  const askAfterReadmission = async (from: string): Promise<string> => {
    const id = crypto.randomUUID();
    const installed = { [ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN]: "" };
    await putResource(state, Link, { id, annotations: installed, spec: {} });
    match(await get(`/machine.ipxe?uuid=${id}`), /booting from disk\nexit 1\n$/);
    const annotations = { [ANNOTATION_READMIT_FROM]: from };
    await putResource(state, MachineReadmission, { id, annotations, spec: {} });
    return await get(`/machine.ipxe?uuid=${id}`);
  };
  match(await askAfterReadmission("192.0.2.7"), /^#!ipxe\necho .* not from 127.0.0.1\nexit 1\n$/);
  match(await askAfterReadmission("127.0.0.1"), /jointoken=/);
});

Deno.test("network boot does not run Talos on the data of an installed machine", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { state, get } = await start(cleanup, { maximumPendingTokens: 9 });
  const ask = async (prepare: (id: string) => Promise<unknown>): Promise<string> => {
    const id = crypto.randomUUID();
    await prepare(id);
    return await get(`/machine.ipxe?uuid=${id}`);
  };
  const [HALTS, DISK] = [/ talos\.halt_if_installed=1/, /booting from disk\nexit 1\n$/];
  const readmit = (id: string, annotations = {}) =>
    putResource(state, MachineReadmission, { id, annotations, spec: {} });
  match(await ask(() => Promise.resolve()), HALTS);
  match(await ask(readmit), HALTS);
  match(await ask((id) => readmit(id, { [ANNOTATION_READMIT_FROM_DISK]: "" })), DISK);
  match(await ask((id) => putResource(state, DetachedMachine, { id, spec: {} })), DISK);
  const withNewBoard = (uuid: string) =>
    putResource(state, Link, {
      id: crypto.randomUUID(),
      labels: { [LABEL_HARDWARE_UUID]: uuid },
      annotations: { [ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN]: "" },
      spec: {},
    });
  match(await ask(withNewBoard), DISK);
});

Deno.test("network boot recovers a machine that lost power during its installation", async () => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersion = RECENT_TALOS_VERSION;
  const { state, url } = await start(cleanup, { talosVersion }, {
    talosVersions: [{ version: talosVersion, kubernetes: ["1.34.1"] }],
  });
  const machine = cleanup.adopt(
    startMachine({ bindAddress: "127.0.0.1", kernelArgs: "", netbootUrl: url }),
    (each) => each.close(),
  );
  await untilInventoried(state, machine.uuid);
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
  await putResource(state, Cluster, {
    id: "c",
    spec: { talosVersion, kubernetesVersion: "1.34.1" },
  });
  await putResource(state, MachineSet, { id: "c-control-planes", labels, spec: {} });
  await putResource(state, MachineSetNode, {
    id: machine.uuid,
    labels: { ...labels, [LABEL_MACHINE_SET]: "c-control-planes" },
    spec: {},
  });
  const until = (condition: () => boolean) =>
    machine.until(condition, AbortSignal.timeout(DEADLINE_MS));
  await until(() => machine.disk.partitioned !== undefined);
  await machine.powerOff();
  machine.powerOn();
  await until(() => machine.calls.has("StorageService/BlockDeviceWipe"));
  deepStrictEqual([machine.config?.includes("machine:") ?? false, machine.calls.has("Reboot")], [
    false,
    false,
  ]);
  machine.reboot();
  await until(() => machine.calls.has("Bootstrap"));
  strictEqual(machine.installation?.version, `v${talosVersion}`);
});

Deno.test("network boot does not serve the join token of netboot.schematic", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { url: baseUrl } = cleanup.adopt(await startImageFactory(), (factory) => factory.close());
  const media = `customization:
  extraKernelArgs: ["siderolink.api=grpc://192.0.2.1:8090?jointoken=for-any-machine"]
  systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}
`;
  const schematic = await connectImageFactory({ baseUrl })
    .upload(new TextEncoder().encode(media), new AbortController().signal);
  const imageFactory = { baseUrl, pxeBaseUrl: baseUrl };
  const { get } = await start(cleanup, { schematic }, { imageFactory });
  const initramfs = await get(`/files/v${TALOS_VERSION}/amd64/initramfs`);
  match(initramfs, /iscsi-tools/);
  doesNotMatch(initramfs, /for-any-machine/);
});

Deno.test("tokenlessSchematic() checks the command line if the schematic is unreadable", async () => {
  const refuse = () => Promise.reject(new CodedError("invalidArgument", "status 404"));
  const check = (cmdline: string) =>
    tokenlessSchematic(
      { read: refuse, upload: refuse, request: () => Promise.resolve(new Response(cmdline)) },
      "id",
      new AbortController().signal,
    );
  strictEqual(await check("siderolink.api=grpc://a:1"), "id");
  await rejects(check("siderolink.api=grpc://a:1?jointoken=b"), { code: "failedPrecondition" });
});

Deno.test("network boot answers no other network", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { get } = await start(cleanup, { allowedNetworks: ["192.0.2.0/24", "fd00::/8"] });
  await rejects(get("/boot.ipxe"));
});

Deno.test("createBootTokens() renews, expires and limits tokens, also after a restart", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = cleanup.adopt(
    await openState({ store: openMemoryStore() }),
    (state) => state.close(),
  );
  let nowMs = 0;
  const options = { state, clock: { nowMs: () => nowMs }, lifetimeMs: 1_000, maxPending: 1 };
  const first = await createBootTokens(options)("a");
  const issue = createBootTokens(options);
  nowMs = 900;
  strictEqual(await issue("a"), first);
  nowMs = 1_500;
  await rejects(issue("b"), { code: "resourceExhausted" });
  await putResource(state, Link, { id: "joined", spec: {} });
  const kept = await issue("joined");
  nowMs = 5_000;
  notStrictEqual(await issue("b"), first);
  strictEqual(peekResource(state, JoinToken, first), undefined);
  const token = peekResource(state, JoinToken, kept);
  ok(token);
  await replaceResource(state, JoinToken, token, { spec: { ...token.spec, revoked: true } });
  await rejects(issue("joined"), { code: "permissionDenied" });
});

Deno.test("dnsmasqConfig() has a proxy range for each IPv4 network", () => {
  const networks = ["192.0.2.77/26", "fd00::/8", "10.0.0.0/8"];
  deepStrictEqual(dnsmasqConfig("http://a/b", networks, "/t").match(/^dhcp-range.*/gm), [
    "dhcp-range=192.0.2.64,proxy,255.255.255.192",
    "dhcp-range=10.0.0.0,proxy,255.0.0.0",
  ]);
});

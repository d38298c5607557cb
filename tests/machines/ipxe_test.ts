// SPDX-License-Identifier: AGPL-3.0-or-later

// Boots a real kernel in QEMU through real iPXE and dnsmasq. The server and the printed dnsmasq
// configuration run in one network namespace, the site's DHCP server and QEMU in another.

import { match } from "node:assert/strict";
import { endChild } from "../support/child_process.ts";
import { BATUTA } from "../support/program.ts";
import { within } from "../support/server_process.ts";
import { type Namespace, type Network, withNetwork } from "../tunnel/tunnel_namespaces.ts";

/** The path of any x86-64 Linux kernel. */
const KERNEL = Deno.env.get("BATUTA_IPXE_KERNEL");
const SCHEMATIC = "a".repeat(64);
const SERVER = "10.213.1.1";
const DEADLINE_MS = 300_000;

/** Starts a program, and returns a function that waits for its output to match. */
function start(cleanup: AsyncDisposableStack, place: Namespace, ...command: string[]) {
  const child = place.spawn(...command);
  let output = "";
  const reading = [child.stdout, child.stderr].map(async (stream) => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) output += text;
  });
  cleanup.defer(async () => {
    await child.stdin.close();
    await endChild(child, "SIGKILL");
    await Promise.all(reading);
  });
  return async (pattern: RegExp): Promise<string> => {
    await within(DEADLINE_MS, String(pattern), () => pattern.test(output)).catch((cause) => {
      throw new Error(`${command[0]} printed: ${output}`, { cause });
    });
    return output;
  };
}

async function writeServerFiles(directory: string): Promise<void> {
  const cached = (name: string) => `${directory}/${SCHEMATIC}_1.13.9_${name}`;
  await Deno.copyFile(KERNEL ?? "", cached("kernel-amd64"));
  await Deno.writeFile(cached("initramfs-amd64.xz"), new Uint8Array(4096));
  await Deno.writeTextFile(cached("cmdline-metal-amd64"), "talos.platform=metal pti=on");
  const config = {
    machineApiAdvertisedUrl: `grpc://${SERVER}:8090`,
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: `${SERVER}:50180` },
    state: { kind: "memory" },
    compression: { download: false },
    site: { proxy: { url: "http://proxy.example.org:3128" } },
    netboot: {
      enabled: true,
      allowedNetworks: ["10.213.1.0/24"],
      talosVersion: "1.13.9",
      schematic: SCHEMATIC,
      cacheDirectory: directory,
      kernelArgs: ["earlyprintk=ttyS0"],
    },
  };
  await Deno.writeTextFile(`${directory}/batuta.yaml`, JSON.stringify(config));
}

/** A disk whose boot sector writes a text to the serial port. */
function diskThatPrints(text: string): Uint8Array {
  const disk = new Uint8Array(1 << 20);
  const [selectPort, halt] = [[0xba, 0xf8, 0x03], [0xfa, 0xf4]];
  const print = [...text].flatMap((letter) => [0xb0, letter.charCodeAt(0), 0xee]);
  disk.set([...selectPort, ...print, ...halt]);
  disk.set([0x55, 0xaa], 510);
  return disk;
}

async function testNetwork(test: Deno.TestContext, { server, machines: [machine] }: Network) {
  if (machine === undefined) return;
  const site = machine.namespace;
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  await writeServerFiles(directory);
  const bridge = "link add br0 type bridge;tuntap add tap0 mode tap;addr flush dev out;" +
    "link set out master br0;link set tap0 master br0 up;" +
    `addr add ${machine.host}/24 dev br0;link set br0 up`;
  for (const line of bridge.split(";")) await site.run("ip", ...line.split(" "));
  const serving = start(
    cleanup,
    server,
    ...BATUTA,
    "serve",
    "--config",
    `${directory}/batuta.yaml`,
  );
  await serving(/server started/);
  const ctl = (...args: string[]) => server.run(...BATUTA, "ctl", ...args);
  await Deno.writeTextFile(`${directory}/proxy.conf`, await ctl("netboot", "dnsmasq"));
  const dnsmasq = ["dnsmasq", "--no-daemon", "--leasefile-ro"];
  await start(cleanup, server, ...dnsmasq, `--conf-file=${directory}/proxy.conf`)(/TFTP root/);
  const dhcp = ["--conf-file=", "--port=0", "--no-ping", "--dhcp-range=10.213.1.100,10.213.1.199"];
  await start(cleanup, site, ...dnsmasq, ...dhcp)(/IP range/);

  const boot = async (uuid: string, options: string, until: RegExp): Promise<string> => {
    await using running = new AsyncDisposableStack();
    const line = `qemu-system-x86_64 -m 512 -nographic -nodefaults -serial stdio -uuid ${uuid} ` +
      `-netdev tap,id=n,ifname=tap0,script=no,downscript=no ${options}`;
    return await start(running, site, ...line.split(" "))(until);
  };
  const card = "-device virtio-net-pci,netdev=n,bootindex=1";
  const firmware = {
    "BIOS, with iPXE in the card's ROM": card,
    "UEFI, which loads iPXE over TFTP": `${card},romfile= -bios /usr/share/ovmf/OVMF.fd`,
  };
  for (const [name, options] of Object.entries(firmware)) {
    await test.step(name, async () => {
      const uuid = crypto.randomUUID();
      const output = await boot(uuid, options, /RAMDISK: /);
      match(output, /Command line: .*pti=on siderolink.api=grpc:\S+\?jointoken=[\w-]{32,} /);
      match(output, /talos.events.sink=\[fdae:\S+:8091 .*no_proxy=\S+ earlyprintk=ttyS0/);
      match(await ctl("jointoken", "list"), new RegExp(`netboot-${uuid}`));
    });
  }
  await test.step("a script that exits lets the firmware boot from disk", async () => {
    const id = crypto.randomUUID();
    const metadata = { type: "MachineRevocations.batuta.altlinux.org", id };
    await Deno.writeTextFile(`${directory}/revoked.yaml`, JSON.stringify({ metadata, spec: {} }));
    await ctl("apply", "-f", `${directory}/revoked.yaml`);
    await Deno.writeFile(`${directory}/disk`, diskThatPrints("from disk"));
    const disk = `-drive id=d,if=none,format=raw,file=${directory}/disk`;
    await boot(id, `${card} ${disk} -device ide-hd,drive=d,bootindex=2`, /revoked[^]*from disk/);
  });
}

Deno.test("QEMU boots through iPXE and dnsmasq (run by deno task test:vm, as root)", {
  ignore: KERNEL === undefined,
}, (test) => withNetwork(1, (network) => testNetwork(test, network)));

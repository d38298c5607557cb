// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The devices, links and routes that a two-socket server has in addition to a virtual machine's.
 *
 * `docs/internals/benchmarks.md` gives the source of each count.
 *
 * @module
 */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import {
  NethelpersFamily as Family,
  NethelpersLinkType as LinkType,
  NethelpersOperationalState as LinkState,
  NethelpersRoutingTable as Table,
} from "../../proto/gen/talos/resource/enums_pb.ts";
import { PCIDeviceSpecSchema } from "../../proto/gen/talos/resource/hardware_pb.ts";
import {
  LinkStatusSpecSchema,
  RouteStatusSpecSchema,
} from "../../proto/gen/talos/resource/network_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { ipBytes } from "../network/addresses.ts";
import { encodeSpec } from "./resource_store.ts";

/** The count, class ID, class, subclass and product of PCI functions. */
const PCI_DEVICES = [
  [190, "0x08", "Generic system peripheral", "System peripheral", "Sky Lake-E CHA Registers"],
  [42, "0x11", "Signal processing controller", "Performance counters", "Sky Lake-E KTI 0"],
  [24, "0x06", "Bridge", "PCI bridge", "Sky Lake-E PCI Express Root Port A"],
  [10, "0x01", "Mass storage controller", "Non-Volatile memory controller", "NVMe Datacenter SSD"],
  [10, "0x0c", "Serial bus controller", "SMBus", "C620 Series Chipset Family SMBus"],
  [4, "0x02", "Network controller", "Ethernet controller", "Ethernet Controller X710"],
  [1, "0x03", "Display controller", "VGA compatible controller", "Integrated Graphics Controller"],
] as const;

/** The links that the kernel of Talos creates, with their types and kinds. */
const KERNEL_LINKS = [
  ["bond0", LinkType.LINK_ETHER, "bond"],
  ["dummy0", LinkType.LINK_ETHER, "dummy"],
  ["ip6tnl0", LinkType.LINK_TUNNEL6, "ip6tnl"],
  ["lo", LinkType.LINK_LOOPBCK, ""],
  ["sit0", LinkType.LINK_SIT, "sit"],
  ["teql0", LinkType.LINK_VOID, ""],
  ["tunl0", LinkType.LINK_TUNNEL, "ipip"],
] as const;

/** Writes them into the machine's resources. */
export function publishBareMetal(boot: Boot): void {
  publishPciDevices(boot);
  publishLinks(boot);
  publishRoutes(boot);
}

function publishPciDevices({ resources }: Boot): void {
  for (const [bus, [count, classId, name, subclass, product]] of PCI_DEVICES.entries()) {
    const ids = { classId, subclassId: "0x80", vendorId: "0x8086", productId: `0x208${bus}` };
    const names = { class: name, subclass, vendor: "Intel Corporation", product };
    const spec = encodeSpec(PCIDeviceSpecSchema, create(PCIDeviceSpecSchema, { ...ids, ...names }));
    for (let at = 0; at < count; at++) {
      const id = `0000:0${bus}:${(at >> 3).toString(16).padStart(2, "0")}.${at & 7}`;
      resources.putEncoded("PCIDevices.hardware.talos.dev", id, spec);
    }
  }
}

function publishLinks({ resources, core: { hardware } }: Boot): void {
  let index = 10;
  const put = (id: string, spec: MessageInitShape<typeof LinkStatusSpecSchema>): void => {
    const link = { ...create(LinkStatusSpecSchema, spec), index: index++, mtu: 1500 };
    resources.put("LinkStatuses.net.talos.dev", id, LinkStatusSpecSchema, link);
  };
  for (const [id, type, kind] of KERNEL_LINKS) put(id, { type, kind, queueDisc: "noop" });
  for (const port of [1, 2, 3]) {
    const mac = Uint8Array.fromHex(`${port}2${hardware.mac.slice(2).replaceAll(":", "")}`);
    put(`eth${port}`, {
      type: LinkType.LINK_ETHER,
      hardwareAddr: mac,
      permanentAddr: mac,
      queueDisc: "mq",
      operationalState: port === 1 ? LinkState.OPER_STATE_UP : LinkState.OPER_STATE_DOWN,
      busPath: `0000:05:00.${port}`,
      driver: "i40e",
      firmwareVersion: "9.20 0x8000d95e 22.0.9",
      vendor: "Intel Corporation",
      product: "Ethernet Controller X710",
    });
  }
}

/** The routes that Linux adds for the addresses of loopback, two ports and the tunnel. */
function publishRoutes({ resources }: Boot): void {
  const ofPort = (net: number) =>
    `10.${net}.0.0/24 10.${net}.0.1/32 10.${net}.0.255/32 fe80::/64 fe80::${net}/128 ff00::/8`;
  const routes = {
    lo: "127.0.0.0/8 127.0.0.1/32 127.255.255.255/32 ::1/128",
    eth0: ofPort(5),
    eth1: ofPort(6),
    siderolink: "fdae:41e4:649b:9303::/64 fdae:41e4:649b:9303::2/128 ff00::/8",
  };
  for (const [outLinkName, prefixes] of Object.entries(routes)) {
    for (const prefix of prefixes.split(" ")) {
      const [ip = "", length] = prefix.split("/");
      const route = create(RouteStatusSpecSchema, {
        family: ip.includes(":") ? Family.FAMILY_INET6 : Family.FAMILY_INET4,
        destination: { ip: ipBytes(ip), prefixLength: Number(length) },
        outLinkName,
        table: length === "24" || length === "64" ? Table.TABLE_MAIN : Table.TABLE_LOCAL,
      });
      const id = `${outLinkName}/inet${ip.includes(":") ? 6 : 4}//${prefix}/0`;
      resources.put("RouteStatuses.net.talos.dev", id, RouteStatusSpecSchema, route);
    }
  }
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds a machine's inventory (hardware, network, platform, image) from its cached Talos
 * resources.
 *
 * @module
 */

import type { Message, MessageInitShape } from "@bufbuild/protobuf";
import { redactParameters } from "../../../lib/base/redact.ts";
import { type FactsOf, many } from "../../../lib/cosi/inputs.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import { formatIp } from "../../../lib/lang/ip.ts";
import type { NetIPPrefix } from "../../../proto/gen/talos/common_pb.ts";
import type { MachineStatusSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import {
  NethelpersLinkType,
  NethelpersOperationalState,
} from "../../../proto/gen/talos/resource/enums_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import {
  TalosAddressStatus,
  TalosHostnameStatus,
  TalosLinkStatus,
  TalosNodeAddress,
  TalosRouteStatus,
} from "../../../resources/talos_cache/network.ts";
import {
  TalosDiagnostic,
  TalosExtensionStatus,
  TalosKernelCmdline,
  TalosPlatformMetadata,
  TalosSecurityState,
  TalosVersion,
} from "../../../resources/talos_cache/runtime.ts";
import {
  TalosBlockDevice,
  TalosDiscoveredVolume,
  TalosDisk,
  TalosMemoryModule,
  TalosProcessor,
  TalosSystemDisk,
} from "../../../resources/talos_cache/hardware.ts";
import { diskContentsOf } from "../../../talos/disk_content.ts";

/** The cached Talos resources of one machine. */
export const COPY_INPUTS = {
  addresses: many(TalosAddressStatus, LABEL_CACHED_MACHINE),
  devices: many(TalosBlockDevice, LABEL_CACHED_MACHINE),
  diagnostics: many(TalosDiagnostic, LABEL_CACHED_MACHINE),
  disks: many(TalosDisk, LABEL_CACHED_MACHINE),
  extensions: many(TalosExtensionStatus, LABEL_CACHED_MACHINE),
  hostnames: many(TalosHostnameStatus, LABEL_CACHED_MACHINE),
  kernelCmdlines: many(TalosKernelCmdline, LABEL_CACHED_MACHINE),
  links: many(TalosLinkStatus, LABEL_CACHED_MACHINE),
  memoryModules: many(TalosMemoryModule, LABEL_CACHED_MACHINE),
  nodeAddresses: many(TalosNodeAddress, LABEL_CACHED_MACHINE),
  platformMetadatas: many(TalosPlatformMetadata, LABEL_CACHED_MACHINE),
  processors: many(TalosProcessor, LABEL_CACHED_MACHINE),
  routes: many(TalosRouteStatus, LABEL_CACHED_MACHINE),
  securityStates: many(TalosSecurityState, LABEL_CACHED_MACHINE),
  systemDisks: many(TalosSystemDisk, LABEL_CACHED_MACHINE),
  versions: many(TalosVersion, LABEL_CACHED_MACHINE),
  volumes: many(TalosDiscoveredVolume, LABEL_CACHED_MACHINE),
};

/** The cached resources from which an inventory is built. */
export type MachineCopies = FactsOf<typeof COPY_INPUTS>;

/** Plain fields only, because a protobuf message cannot be spread into a larger object. */
type StatusInit = Exclude<MessageInitShape<typeof MachineStatusSpecSchema>, Message>;

/** The parts of a MachineStatus that describe the machine itself. */
export type MachineInventory = ReturnType<typeof inventoryOf>;

/** Derives the parts of a MachineStatus that describe the machine itself. */
export function inventoryOf(copies: MachineCopies) {
  const version = copies.versions[0]?.spec;
  return {
    talosVersion: version?.version ?? "",
    talosVersionName: version?.name ?? "",
    hardware: hardwareOf(copies),
    network: networkOf(copies),
    diagnostics: copies.diagnostics.map(({ metadata, spec }) => ({
      id: localId(metadata.id),
      message: spec.message,
      details: spec.details,
    })),
    ...platformOf(copies),
    ...schematicOf(copies),
  } satisfies StatusInit;
}

/** The ID that a cached resource has on its machine. */
export function localId(copyId: string): string {
  return copyId.slice(copyId.indexOf("/") + 1);
}

function hardwareOf(copies: MachineCopies) {
  const { processors, memoryModules } = copies;
  return {
    processors: processors.filter(({ spec }) => spec.coreCount > 0).map(({ spec }) => ({
      coreCount: spec.coreCount,
      threadCount: spec.threadCount,
      frequency: spec.maxSpeed,
      description: spec.productName,
      manufacturer: spec.manufacturer,
    })),
    memoryModules: memoryModules.filter(({ spec }) => spec.size > 0).map(({ spec }) => ({
      sizeMb: spec.size,
      description: `${spec.manufacturer} ${spec.productName}`.trim(),
    })),
    blockdevices: blockDevicesOf(copies),
  };
}

/** Converts a machine's disks to the format of MachineStatus. */
export function blockDevicesOf(
  copies: Pick<MachineCopies, "disks" | "systemDisks" | "volumes" | "devices">,
) {
  const { disks, systemDisks, volumes, devices } = copies;
  const contents = diskContentsOf(volumes.map(({ spec }) => spec), devices.map(({ spec }) => spec));
  return disks.filter(({ spec }) => !isVirtualDisk(spec.devPath))
    .map(({ metadata, spec }) => blockDevice(metadata.id, spec, systemDisks[0]?.spec.devPath))
    .map((disk) => ({
      ...disk,
      content: disk.systemDisk ? undefined : contents.get(disk.devPath),
    }));
}

/** Whether a disk is a virtual kernel device that does not survive a reboot: loop, RAM or zram. */
export function isVirtualDisk(devPath: string): boolean {
  return /^\/dev\/(?:loop|ram|zram)\d+$/.test(devPath);
}

/** Converts a disk to the format of MachineStatus. */
export function blockDevice(copyId: string, disk: SpecOf<typeof TalosDisk>, systemDisk?: string) {
  return {
    size: disk.size,
    model: disk.model,
    linuxName: disk.devPath,
    name: localId(copyId),
    serial: disk.serial,
    uuid: disk.uuid,
    wwid: disk.wwid,
    type: diskType(disk),
    busPath: disk.busPath,
    // The disks of talemu have no path.
    systemDisk: (disk.devPath || `/dev/${localId(copyId)}`) === systemDisk,
    readonly: disk.readonly,
    transport: disk.transport,
    devPath: disk.devPath,
    ioSize: disk.ioSize,
    sectorSize: disk.sectorSize,
    modalias: disk.modalias,
    subSystem: disk.subSystem,
    rotational: disk.rotational,
    cdrom: disk.cdrom,
    prettySize: disk.prettySize,
    secondaryDisks: disk.secondaryDisks,
    symlinks: disk.symlinks,
    firmwareVersion: disk.firmwareVersion,
  };
}

function diskType(disk: SpecOf<typeof TalosDisk>): string {
  if (disk.cdrom) return "CD";
  if (disk.transport === "nvme") return "NVME";
  return disk.rotational ? "HDD" : "SSD";
}

/**
 * The addresses at which other hosts reach the machine: no loopback, link-local, tunnel or pod
 * addresses. Talos has the list without Kubernetes subnets only once the machine is configured.
 */
function addressesOf({ nodeAddresses, addresses }: MachineCopies): string[] {
  const list = (id: string) =>
    nodeAddresses.find(({ metadata }) => localId(metadata.id) === id)?.spec.addresses;
  // The public addresses that a cloud platform reports are not routed on any link.
  const external = addresses.filter(({ spec }) => spec.linkName === "external");
  const all = [
    ...list("routed-no-k8s") ?? list("routed") ?? [],
    ...external.map(({ spec }) => spec.address),
  ];
  return [...new Set(all.map(formatPrefix))].filter(isPresent);
}

function networkOf(copies: MachineCopies) {
  const { hostnames, routes, links } = copies;
  const gateways = routes.filter(({ spec }) => isDefaultRoute(spec.destination))
    .map(({ spec }) => formatIp(spec.gateway?.ip ?? new Uint8Array()));
  return {
    hostname: hostnames[0]?.spec.hostname ?? "",
    domainname: hostnames[0]?.spec.domainname ?? "",
    addresses: addressesOf(copies),
    defaultGateways: [...new Set(gateways)].filter(isPresent),
    networkLinks: links.filter(({ spec }) => isPhysical(spec)).map(({ metadata, spec }) => ({
      linuxName: localId(metadata.id),
      hardwareAddress: formatMac(spec.hardwareAddr),
      speedMbps: spec.speedMegabits > 0n && spec.speedMegabits < 0xffff_ffffn
        ? Number(spec.speedMegabits)
        : 0,
      linkUp: spec.operationalState === NethelpersOperationalState.OPER_STATE_UP ||
        spec.linkState,
      description: `${spec.vendor} ${spec.product}`.trim(),
    })),
  };
}

/** Whether a link is a physical Ethernet interface. */
export function isPhysical(link: SpecOf<typeof TalosLinkStatus>): boolean {
  return link.type === NethelpersLinkType.LINK_ETHER && link.kind === "";
}

function isDefaultRoute(destination: NetIPPrefix | undefined): boolean {
  return destination === undefined || destination.prefixLength === 0;
}

function isPresent(text: string): boolean {
  return text !== "";
}

function platformOf({ platformMetadatas, securityStates, kernelCmdlines }: MachineCopies) {
  const platform = platformMetadatas[0]?.spec;
  const security = securityStates[0]?.spec;
  return {
    ...(platform === undefined ? {} : {
      platformMetadata: {
        platform: platform.platform,
        hostname: platform.hostname,
        region: platform.region,
        zone: platform.zone,
        instanceType: platform.instanceType,
        instanceId: platform.instanceId,
        providerId: platform.providerId,
        spot: platform.spot,
        tags: platform.tags,
      },
    }),
    ...(security === undefined ? {} : {
      securityState: {
        secureBoot: security.secureBoot,
        bootedWithUki: security.bootedWithUki,
        fipsState: Number(security.fipsState),
      },
    }),
    kernelCmdline: redactParameters(kernelCmdlines[0]?.spec.cmdline ?? ""),
  };
}

/** The system extension that records the schematic of an image. */
const SCHEMATIC_EXTENSION = "schematic";
/** What Talos lists as extensions, although its imager makes them from other parts of the image. */
const VIRTUAL_EXTENSIONS = [SCHEMATIC_EXTENSION, "embedded-config", "modules.dep"];

/** The schematic of the running image, in the format of MachineStatus. */
export function schematicOf(
  { extensions, versions }: Pick<MachineCopies, "extensions" | "versions">,
): Pick<StatusInit, "schematic"> {
  const names = extensions.map(({ spec }) => spec.metadata?.name ?? "");
  const schematic = extensions.find(({ spec }) => spec.metadata?.name === SCHEMATIC_EXTENSION);
  // The version and the extensions arrive together, and an image may have no extensions.
  if (versions.length === 0) return {};
  return {
    schematic: {
      invalid: schematic === undefined,
      extensions: names.filter((name) => name !== "" && !VIRTUAL_EXTENSIONS.includes(name)),
      // Static providers boot the metal agent image to inspect and wipe machines.
      ...(names.includes("metal-agent") ? { inAgentMode: true } : {}),
      fullId: schematic?.spec.metadata?.version ?? "",
      raw: redactParameters(schematic?.spec.metadata?.extraInfo ?? ""),
    },
  };
}

function formatPrefix(prefix: NetIPPrefix | undefined): string {
  const ip = formatIp(prefix?.ip ?? new Uint8Array());
  return ip === "" ? "" : `${ip}/${prefix?.prefixLength ?? 0}`;
}

/** Formats a hardware address, for example `52:54:00:12:34:56`. */
export function formatMac(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(":");
}

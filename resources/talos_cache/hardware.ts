// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cached Talos resources about a machine's hardware. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  DeviceSpecSchema,
  DiscoveredVolumeSpecSchema,
  DiskSpecSchema,
  SystemDiskSpecSchema,
  VolumeStatusSpecSchema,
} from "../../proto/gen/talos/resource/block_pb.ts";
import {
  MemoryModuleSpecSchema,
  PCIDeviceSpecSchema,
  ProcessorSpecSchema,
  SystemInformationSpecSchema,
} from "../../proto/gen/talos/resource/hardware_pb.ts";
import { READABLE } from "./access.ts";

/** A disk or a partition that the machine's kernel knows; the ID ends in its name. */
export const TalosBlockDevice = defineResource({
  type: "BlockDevices.block.talos.dev",
  schema: DeviceSpecSchema,
  ...READABLE,
});

/** The content that Talos has found on a disk or a partition; the ID ends in its name. */
export const TalosDiscoveredVolume = defineResource({
  type: "DiscoveredVolumes.block.talos.dev",
  schema: DiscoveredVolumeSpecSchema,
  ...READABLE,
});

/** A disk of the machine; the ID ends in its name. */
export const TalosDisk = defineResource({
  type: "Disks.block.talos.dev",
  schema: DiskSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Size", jsonPath: "{.pretty_size}" },
      { name: "Read Only", jsonPath: "{.readonly}" },
      { name: "Transport", jsonPath: "{.transport}" },
      { name: "Rotational", jsonPath: "{.rotational}" },
      { name: "WWID", jsonPath: "{.wwid}" },
      { name: "Model", jsonPath: "{.model}" },
      { name: "Serial", jsonPath: "{.serial}" },
    ],
  },
});

/** A memory module of the machine. */
export const TalosMemoryModule = defineResource({
  type: "MemoryModules.hardware.talos.dev",
  schema: MemoryModuleSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Manufacturer", jsonPath: "{.manufacturer}" }, {
      name: "Model",
      jsonPath: "{.productName}",
    }, { name: "SizeMiB", jsonPath: "{.sizeMiB}" }],
  },
});

/** A PCI device of the machine. */
export const TalosPCIDevice = defineResource({
  type: "PCIDevices.hardware.talos.dev",
  schema: PCIDeviceSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Class", jsonPath: "{.class}" },
      { name: "Subclass", jsonPath: "{.subclass}" },
      { name: "Vendor", jsonPath: "{.vendor}" },
      { name: "Product", jsonPath: "{.product}" },
    ],
  },
});

/** A processor of the machine. */
export const TalosProcessor = defineResource({
  type: "Processors.hardware.talos.dev",
  schema: ProcessorSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Manufacturer", jsonPath: "{.manufacturer}" },
      { name: "Model", jsonPath: "{.productName}" },
      { name: "Cores", jsonPath: "{.coreCount}" },
      { name: "Threads", jsonPath: "{.threadCount}" },
    ],
  },
});

/** The disk on which Talos is installed; the ID ends in `system-disk`. */
export const TalosSystemDisk = defineResource({
  type: "SystemDisks.block.talos.dev",
  schema: SystemDiskSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Disk", jsonPath: "{.diskID}" }],
  },
});

/** The machine's manufacturer, product name and UUID, as its firmware reports them. */
export const TalosSystemInformation = defineResource({
  type: "SystemInformations.hardware.talos.dev",
  schema: SystemInformationSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Manufacturer", jsonPath: "{.manufacturer}" },
      { name: "ProductName", jsonPath: "{.productName}" },
      { name: "Version", jsonPath: "{.version}" },
      { name: "SerialNumber", jsonPath: "{.serialnumber}" },
      { name: "UUID", jsonPath: "{.uuid}" },
      { name: "WakeUpType", jsonPath: "{.wakeUpType}" },
      { name: "SKUNumber", jsonPath: "{.skuNumber}" },
    ],
  },
});

/** A volume of the machine, with its phase and its error; the ID ends in its name. */
export const TalosVolumeStatus = defineResource({
  type: "VolumeStatuses.block.talos.dev",
  schema: VolumeStatusSpecSchema,
  ...READABLE,
});

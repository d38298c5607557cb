// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The resources that describe a machine and do not change while it runs.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { RuntimeSELinuxState as SeLinux } from "../../proto/gen/talos/resource/enums_pb.ts";
import { DiskSpecSchema } from "../../proto/gen/talos/resource/block_pb.ts";
import { LayerSchema } from "../../proto/gen/talos/resource/extensions_pb.ts";
import {
  MemoryModuleSpecSchema,
  ProcessorSpecSchema,
  SystemInformationSpecSchema,
} from "../../proto/gen/talos/resource/hardware_pb.ts";
import {
  BootIDSpecSchema,
  KernelCmdlineSpecSchema,
  PlatformMetadataSpecSchema,
  SecurityStateSpecSchema,
  VersionSpecSchema,
} from "../../proto/gen/talos/resource/runtime_pb.ts";
import type { DiskHardware } from "../hardware.ts";
import { memberDisksOf, visibleDisksOf } from "../raid.ts";
import { systemNameOf } from "../images/alt_orchestra.ts";
import { readSchematic } from "../images/schematic.ts";
import { isRecentTalos } from "../versions.ts";
import { publishBareMetal } from "./bare_metal.ts";
import { publishSystemDisk } from "./volumes.ts";
import type { Boot } from "../boot/boot.ts";
import { META_UNIQUE_TOKEN, META_UUID_OVERRIDE, publishMeta } from "../boot/status.ts";
import { bootedWithUki } from "../boot/command_line.ts";
import { talosMinor } from "../../lib/lang/version.ts";

/** Memory modules are of at most this size. */
const MODULE_MIB = 4096;

/** Writes the description of a machine into its resources. */
export function publishInventory(boot: Boot): void {
  publishHardware(boot);
  if (boot.core.hardware.isBareMetal) publishBareMetal(boot);
  publishDisks(boot);
  publishSystem(boot);
  publishExtensions(boot);
  for (const key of new Set([META_UNIQUE_TOKEN, ...boot.meta.keys()])) publishMeta(boot, key);
}

/** The machine's effective UUID: that of the hardware, unless META overrides it. */
export function effectiveUuid({ core, meta }: Boot): string {
  return meta.get(META_UUID_OVERRIDE) ?? core.hardware.uuid;
}

function publishHardware(boot: Boot): void {
  const { hardware } = boot.core;
  boot.resources.put(
    "SystemInformations.hardware.talos.dev",
    "systeminformation",
    SystemInformationSpecSchema,
    create(SystemInformationSpecSchema, {
      manufacturer: hardware.manufacturer,
      productName: hardware.productName,
      version: "1.0",
      serialNumber: hardware.serialNumber,
      uuid: effectiveUuid(boot),
      wakeUpType: "Power Switch",
    }),
  );
  for (const socket of hardware.isBareMetal ? [0, 1] : [0]) {
    boot.resources.put(
      "Processors.hardware.talos.dev",
      `CPU-${socket}`,
      ProcessorSpecSchema,
      create(ProcessorSpecSchema, {
        socket: `CPU ${socket}`,
        manufacturer: hardware.manufacturer,
        productName: "Lab processor",
        maxSpeed: 2600,
        bootSpeed: 2600,
        // Populated and enabled, as SMBIOS writes it.
        status: 65,
        coreCount: hardware.cores,
        coreEnabled: hardware.cores,
        threadCount: hardware.cores,
      }),
    );
  }
  for (let index = 0, left = hardware.memoryMib; left > 0; index++, left -= MODULE_MIB) {
    boot.resources.put(
      "MemoryModules.hardware.talos.dev",
      `DIMM-${index}`,
      MemoryModuleSpecSchema,
      create(MemoryModuleSpecSchema, {
        size: Math.min(left, MODULE_MIB),
        deviceLocator: `DIMM ${index}`,
        speed: 3200,
        manufacturer: hardware.manufacturer,
      }),
    );
  }
}

/** The device of the root filesystem, which Talos lists among the disks. */
const SYSTEM_IMAGE: DiskHardware = {
  name: "loop0",
  sizeBytes: 80_000_000,
  transport: "",
  readonly: true,
};

function publishDisks(boot: Boot): void {
  for (const disk of [...visibleDisksOf(boot), SYSTEM_IMAGE]) {
    boot.resources.put(
      "Disks.block.talos.dev",
      disk.name,
      DiskSpecSchema,
      create(DiskSpecSchema, {
        size: BigInt(disk.sizeBytes),
        ioSize: 512n,
        sectorSize: 512n,
        readonly: disk.readonly ?? false,
        transport: disk.transport,
        model: disk.model ?? "",
        serial: disk.serial ?? "",
        rotational: false,
        secondaryDisks: memberDisksOf(boot, disk),
        devPath: `/dev/${disk.name}`,
        prettySize: `${Math.round(disk.sizeBytes / 1e9)} GB`,
        busPath: "/pci0000:00/0000:00:05.0/virtio2/",
        subSystem: "/sys/class/block",
      }),
    );
  }
  publishSystemDisk(boot);
}

function publishSystem(boot: Boot): void {
  const { core, resources } = boot;
  const image = core.disk.installation?.image;
  const name = image === undefined ? core.mediaName : systemNameOf(image);
  resources.put(
    "Versions.runtime.talos.dev",
    "version",
    VersionSpecSchema,
    create(VersionSpecSchema, { version: boot.version, name }),
  );
  if (talosMinor(boot.version) >= 11) {
    resources.put(
      "KernelCmdlines.runtime.talos.dev",
      "cmdline",
      KernelCmdlineSpecSchema,
      create(KernelCmdlineSpecSchema, { cmdline: kernelCmdline(boot) }),
    );
  }
  boot.files.set("/proc/cmdline", `${kernelCmdline(boot)}\n`);
  resources.put(
    "PlatformMetadatas.talos.dev",
    "platformmetadata",
    PlatformMetadataSpecSchema,
    create(PlatformMetadataSpecSchema, { platform: core.platform }),
  );
  resources.put(
    "SecurityStates.talos.dev",
    "securitystate",
    SecurityStateSpecSchema,
    create(SecurityStateSpecSchema, {
      seLinuxState: SeLinux.SE_LINUX_STATE_PERMISSIVE,
      bootedWithUki: bootedWithUki(boot),
      // A signed image has its PCR key also when the firmware does not enforce Secure Boot.
      pcrSigningKeyFingerprint:
        (core.disk.installation?.image.includes("-secureboot") ?? core.hasSecureBootMedia)
          ? "5A:1C:93:0E"
          : "",
    }),
  );
  if (isRecentTalos(boot.version)) {
    resources.put(
      "BootIDs.runtime.talos.dev",
      "boot-id",
      BootIDSpecSchema,
      create(BootIDSpecSchema, { bootId: boot.id }),
    );
  }
  core.changed.fire();
}

/** The kernel command line as the machine shows it. */
export function kernelCmdline({ core, kernelArgs }: Boot): string {
  return `talos.platform=${core.platform} console=ttyS0 ${kernelArgs}`.trimEnd();
}

function schematicTextOf({ core: { disk, mediaSchematicText } }: Boot): string | undefined {
  return disk.installation ? disk.installation.schematicText : mediaSchematicText;
}

/** The extensions of the running image, as `NAME:VERSION`. */
export function extensionsOf(boot: Boot): readonly string[] {
  const text = schematicTextOf(boot);
  return text
    ? readSchematic(text).extensions.map((name) => `${name.split("/").at(-1)}:v1.0.0`)
    : boot.core.extensions;
}

function publishExtensions(boot: Boot): void {
  const [{ disk }, text] = [boot.core, schematicTextOf(boot)];
  const layers = extensionsOf(boot).map((extension) => {
    const [name = "", version = ""] = extension.split(":");
    return { name, version, author: "", extraInfo: "" };
  });
  // The image factory adds a virtual extension that carries the ID of the schematic.
  if (boot.schematic !== "") {
    const host = disk.installation?.image.split("/")[0];
    const author = host === undefined ? "Image Factory" : `Image Factory (https://${host})`;
    layers.push({ name: "schematic", version: boot.schematic, author, extraInfo: text ?? "" });
  }
  for (const [index, metadata] of layers.entries()) {
    boot.resources.put(
      "ExtensionStatuses.runtime.talos.dev",
      String(index),
      LayerSchema,
      create(LayerSchema, { image: `${index}.${metadata.name}.sqsh`, metadata }),
    );
  }
}

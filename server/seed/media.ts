// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the platforms, boards and boot media types that clients can choose from. @module */

import type { State } from "../../lib/cosi/state/state.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import {
  PlatformConfigSpec_Arch as Arch,
  PlatformConfigSpec_BootMethod as Boot,
} from "../../proto/gen/omni/specs_pb.ts";
import {
  CloudPlatformConfig,
  InstallationMedia,
  MetalPlatformConfig,
  SBCConfig,
} from "../../resources/media/media.ts";

/** A platform of Talos; all run on amd64. */
interface Platform {
  /** The file name suffix of the platform's disk image. */
  readonly disk?: string;
  readonly has?: readonly ("arm64" | "iso" | "pxe" | "secureBoot")[];
  /** The first Talos version that supports the platform. */
  readonly since?: string;
}

const PLATFORMS: Readonly<Record<string, Platform>> = {
  akamai: { disk: "raw.gz", since: "1.7.0" },
  aws: { disk: "raw.xz", has: ["arm64"] },
  azure: { disk: "vhd.xz", has: ["arm64"] },
  cloudstack: { disk: "raw.gz", has: ["arm64", "secureBoot"], since: "1.8.0" },
  "digital-ocean": { disk: "raw.gz" },
  equinixMetal: { has: ["arm64", "pxe"] },
  exoscale: { disk: "qcow2", has: ["arm64"], since: "1.3.0" },
  gcp: { disk: "raw.tar.gz", has: ["arm64"] },
  hcloud: { disk: "raw.xz" },
  metal: { disk: "raw.zst", has: ["arm64", "iso", "pxe", "secureBoot"] },
  nocloud: { disk: "raw.xz", has: ["arm64", "iso", "pxe", "secureBoot"] },
  opennebula: { disk: "raw.zst", has: ["arm64", "iso"], since: "1.7.0" },
  openstack: { disk: "raw.xz", has: ["arm64", "iso", "pxe"] },
  oracle: { disk: "qcow2", has: ["arm64"] },
  scaleway: { disk: "raw.zst", has: ["arm64", "iso"] },
  upcloud: { disk: "raw.xz" },
  vmware: { disk: "ova", has: ["arm64", "iso"] },
  vultr: { has: ["iso", "pxe"] },
};

/** Boards by the image of their overlays, then by the first version of Talos that has them. */
const BOARDS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "siderolabs/sbc-allwinner": { "1.7.0": ["bananapi_m64", "libretech_all_h3_cc_h5", "pine64"] },
  "siderolabs/sbc-freescale": { "1.15.0": ["outsight-alb2"] },
  "siderolabs/sbc-jetson": { "1.7.0": ["jetson_nano"] },
  "siderolabs/sbc-raspberrypi": {
    "1.7.0": ["rpi_generic"],
    "1.10.0": ["revpi_generic"],
    "1.12.3": ["rpi_5"],
  },
  "siderolabs/sbc-rockchip": {
    "1.7.0": [
      "nanopi_r4s",
      "orangepi_r1_plus_lts",
      "rock4cplus",
      "rock64",
      "rockpi_4",
      "rockpi_4c",
    ],
    "1.8.0": ["helios64", "nanopi_r5s", "rock4se"],
    "1.9.0": ["turingrk1"],
    "1.9.2": ["orangepi-5", "rock5b"],
    "1.10.0": ["orangepi-5-plus", "rock5a", "rockpro64"],
    "1.12.0": ["odroid-m1", "orangepi-5-max", "radxa-zero-3e", "rock3b", "rock5t"],
    "1.13.0": ["friendlyelec-cm3588-nas", "rock5b-plus"],
    "1.15.0": ["rockpi-e", "soquartz-cm4"],
  },
};

/** The overlays whose name differs from that of their board. */
const OVERLAYS: Readonly<Record<string, string>> = {
  nanopi_r4s: "nanopi-r4s",
  nanopi_r5s: "nanopi-r5s",
  orangepi_r1_plus_lts: "orangepi-r1-plus-lts",
  rockpi_4: "rockpi4",
  rockpi_4c: "rockpi4c",
};

/** Writes the platforms, boards and boot media. All are in-memory resources. */
export async function seedMedia(state: State): Promise<void> {
  for (const [id, platform] of Object.entries(PLATFORMS)) await seedPlatform(state, id, platform);
  for (const [image, versions] of Object.entries(BOARDS)) {
    for (const [since, ids] of Object.entries(versions)) {
      for (const id of ids) await seedBoard(state, id, image, since);
    }
  }
}

async function seedPlatform(
  state: State,
  id: string,
  { disk = "", has = [], since = "" }: Platform,
): Promise<void> {
  await putResource(state, id === "metal" ? MetalPlatformConfig : CloudPlatformConfig, {
    id,
    spec: {
      label: id,
      architectures: has.includes("arm64") ? [Arch.AMD64, Arch.ARM64] : [Arch.AMD64],
      bootMethods: [
        ...(disk === "" ? [] : [Boot.DISK_IMAGE]),
        ...(has.includes("iso") ? [Boot.ISO] : []),
        ...(has.includes("pxe") ? [Boot.PXE] : []),
      ],
      diskImageSuffix: disk,
      minVersion: since,
      secureBootSupported: has.includes("secureBoot"),
    },
  });
  // Clients find a medium by its platform, or by "iso" in its name, so each must match only one
  // medium.
  const [name, extension] = id === "metal" ? ["iso", "iso"] : [id, disk || "iso"];
  for (const architecture of has.includes("arm64") ? ["amd64", "arm64"] : ["amd64"]) {
    await putResource(state, InstallationMedia, {
      id: `${name}-${architecture}`,
      spec: {
        name,
        architecture,
        extension,
        profile: id,
        srcFilePrefix: `${id}-${architecture}`,
        destFilePrefix: `${id}-${architecture}`,
        noSecureBoot: !has.includes("secureBoot"),
        minTalosVersion: since,
      },
    });
  }
}

async function seedBoard(
  state: State,
  id: string,
  overlayImage: string,
  minVersion: string,
): Promise<void> {
  await putResource(state, SBCConfig, {
    id,
    spec: { label: id, overlayName: OVERLAYS[id] ?? id, overlayImage, minVersion },
  });
  await putResource(state, InstallationMedia, {
    id,
    spec: {
      name: id,
      architecture: "arm64",
      extension: "raw.xz",
      profile: id,
      overlay: id,
      srcFilePrefix: "metal-arm64",
      destFilePrefix: id,
      noSecureBoot: true,
      minTalosVersion: minVersion,
    },
  });
}

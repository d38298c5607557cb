// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the disks, network interfaces and video device of a VirtualMachineConfig. @module */

import { byteLength } from "../../../lib/lang/yaml/expansion.ts";
import {
  addProblem,
  addWarning,
  type Checks,
  firstProblem,
  isPresent,
  isRepeated,
  pick,
  pickList,
  pickNumber,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import {
  hypervisorNameProblem,
  isNegative,
  linkNameProblem,
  pickBytes,
  poolNameProblem,
} from "./values.ts";

/** The least and the most video memory of each model, in MiB. Zero means that it cannot be set. */
const VIDEO_MEMORY: ReadonlyMap<string, readonly [number, number]> = new Map([
  ["vga", [1, 512]],
  ["bochs", [4, 256]],
  ["virtio", [0, 0]],
  ["cirrus", [0, 0]],
]);

/** Why the size at a path is not above zero, or `undefined`. */
export function sizeProblem(value: unknown, path: string): string | undefined {
  return firstProblem(
    [isNegative(value, path), `${path} must not be negative`],
    [!isPresent(value, path), `${path} is required`],
    [pickBytes(value, path) === 0, `${path} must be greater than zero`],
  );
}

/** Checks all devices. */
export function checkDevices(checks: Checks, value: Fields): void {
  checkVideo(checks, value);
  for (
    const [list, findProblem] of [
      ["disks", diskProblem],
      ["networking.interfaces", interfaceProblem],
    ] as const
  ) {
    const devices = pickList(value, list);
    const names = devices.map((device) => pickText(device, "name"));
    const orders = devices.map((device) => pickNumber(device, "bootOrder"));
    for (const [i, device] of devices.entries()) {
      const name = pickText(device, "name");
      const problem = hypervisorNameProblem(name) ?? findProblem(device) ?? firstProblem(
        [isRepeated(names, i), `duplicate name ${quote(name)}`],
        [orders[i] !== 0 && isRepeated(orders, i), `duplicate bootOrder ${orders[i]}`],
      );
      addProblem(checks, problem, `${list}[${i}]`, `${list}[${i}]: `);
    }
  }
}

function checkVideo(checks: Checks, value: Fields): void {
  const model = pickText(value, "video.model") || "vga";
  const size = pickNumber(value, "video.vramMiB");
  const [min = 0, max = 0] = VIDEO_MEMORY.get(model) ?? [];
  if (size > 0 && !isPresent(value, "video.model")) {
    const message = "video.vramMiB without video.model applies to the default vga device on " +
      "amd64 hosts, and is ignored on arm64 hosts";
    addWarning(checks, message, "video");
  }
  const problem = firstProblem(
    [
      !VIDEO_MEMORY.has(model),
      `unsupported video.model ${quote(model)} (expected vga, virtio, bochs, or cirrus)`,
    ],
    [size > 0 && max === 0, `video.vramMiB is not supported for model ${quote(model)}`],
    [
      size > 0 && (size < min || size > max || Math.log2(size) % 1 !== 0),
      `video.vramMiB must be zero or a power of two between ${min} and ${max} MiB for model "${model}"`,
    ],
  );
  addProblem(checks, problem, "video");
}

function diskProblem(disk: unknown): string | undefined {
  const isCdrom = pickText(disk, "type") === "cdrom";
  const isBlank = isPresent(disk, "provision.blank");
  const image = pick(disk, "provision.fromImage");
  const pool = pickText(disk, "pool");
  const bus = pickText(disk, "bus");
  return firstProblem(
    [isBlank === (image !== undefined), "provision: exactly one of blank or fromImage must be set"],
    [isCdrom && isBlank && pool !== "", "pool is not allowed on an empty cdrom"],
    [isCdrom && isPresent(disk, "size"), "size is not allowed on a cdrom"],
    [isCdrom && isPresent(disk, "format"), "format is not allowed on a cdrom"],
    [isCdrom && bus === "virtio", "bus virtio is not allowed on a cdrom"],
    [bus === "nvme", "bus nvme is not supported"],
  ) ?? (isCdrom && isBlank ? undefined : poolNameProblem(pool)) ??
    (isCdrom ? undefined : sizeProblem(disk, "size")) ??
    (image === undefined ? undefined : imageProblem(image));
}

function imageProblem(image: unknown): string | undefined {
  const file = pickText(image, "file");
  const problem = firstProblem(
    [
      !/^[A-Za-z0-9-]+$/.test(pickText(image, "library")),
      "library is required, and can only contain ASCII letters, digits and hyphens",
    ],
    [file === "", "file is required"],
    [byteLength(file) > 255, "file must be 255 characters or fewer"],
    [/^\.|\//.test(file), "file must not start with a dot or contain a path separator"],
    [
      !/^(?:|sha256:[\da-f]{64}|sha512:[\da-f]{128})$/.test(pickText(image, "digest")),
      "digest must be a sha256 or sha512 digest",
    ],
  );
  return problem && `provision.fromImage.${problem}`;
}

function interfaceProblem(device: unknown): string | undefined {
  const link = linkNameProblem(pickText(device, "link"));
  if (link !== undefined) return `link ${link}`;
  if (!isPresent(device, "hardwareAddr")) return undefined;
  const bytes = pickText(device, "hardwareAddr").split(":").map((byte) => parseInt(byte, 16));
  return firstProblem(
    [bytes.length !== 6, "hardwareAddr must be a 6 byte MAC address"],
    [(bytes[0] ?? 0) % 2 === 1, "hardwareAddr must be a unicast address"],
    [bytes.every((byte) => byte === 0), "hardwareAddr must not be all zeroes"],
  );
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks of documents about volumes and file systems.
 *
 * @module
 */

import { expressionProblem } from "./cel_environments.ts";
import {
  addError,
  addErrors,
  addProblem,
  addWarning,
  type Checks,
  type DocumentCheck,
  firstProblem,
  isPresent,
  isTrue,
  pick,
  pickList,
  pickNumber,
  pickSeconds,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { isEmpty } from "../schema/encode.ts";
import { parseBytes } from "../schema/scalars.ts";
import { documentType } from "../schema/schema.ts";
import { checkExternalMount } from "./external_mounts.ts";
import { checkInlineFiles } from "./inline_files.ts";
import { isNegative, MAX_ID, pickBytes } from "./values.ts";

/** Checks by kind. */
export const VOLUME_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  DiskSMARTConfig: (checks, value) =>
    addErrors(checks, [isNegative(value, "interval"), "interval", "interval cannot be negative"]),
  ExistingVolumeConfig: (checks, value) => {
    checkName(checks, value);
    const match = pickText(value, "discovery.volumeSelector.match");
    if (match === "") addError(checks, "volume selector is required", "discovery.volumeSelector");
    else checkCel(checks, value, "volume", "discovery.volumeSelector.match");
    checkMaintenance(checks, value);
  },
  ExternalVolumeConfig: (checks, value) => {
    checkName(checks, value, MAX_NAME_LENGTH);
    checkExternalMount(checks, value);
  },
  FilesystemScrubConfig: (checks, value) => checkInterval(checks, value, "interval"),
  FilesystemTrimConfig: (checks, value) => addProblem(checks, trimProblem(value)),
  InlineDataVolumeConfig: (checks, value) => {
    checkName(checks, value, MAX_NAME_LENGTH);
    checkInlineFiles(checks, value);
  },
  RawVolumeConfig: checkPlainVolume,
  SwapVolumeConfig: checkPlainVolume,
  UserVolumeConfig: checkUserVolume,
  VolumeConfig: checkSystemVolume,
  ZswapConfig: (checks, value) => {
    const percent = pickNumber(value, "maxPoolPercent");
    if (percent < 0 || percent > 100) {
      addError(checks, "maxPoolPercent must be between 0 and 100", "maxPoolPercent");
    }
  },
};

/** A partition label has at most 36 characters, two of which are the volume type prefix. */
const MAX_NAME_LENGTH = 34;

/** The configurable system volumes, each with the first Talos minor version that supports it. */
const SYSTEM_VOLUMES: ReadonlyMap<string, number> = new Map([
  ["STATE", 11],
  ["EPHEMERAL", 8],
  ["IMAGECACHE", 9],
  ["ETCD", 14],
  ["CRI", 14],
  ["KUBELET", 14],
  ["LOG", 14],
]);

/** Shortest interval between checks of a file system, in seconds. */
const MIN_SCRUB_INTERVAL_S = 10;

function checkName(checks: Checks, value: Fields, maxLength = Infinity): void {
  const name = pickText(value, "name");
  if (name === "") addError(checks, "name is required", "name");
  if (maxLength !== Infinity && (name.length < 1 || name.length > maxLength)) {
    addError(checks, `name must be between 1 and ${maxLength} characters long`, "name");
  }
  if (!/^[a-zA-Z0-9-]*$/.test(name)) {
    const message =
      "name can only contain lowercase and uppercase ASCII letters, digits, and hyphens";
    addError(checks, message, "name");
  }
}

function checkCel(
  checks: Checks,
  value: Fields,
  place: "disk" | "volume",
  path: string,
): void {
  const problem = expressionProblem(checks, value, path, place);
  if (problem !== undefined) addError(checks, `${place} selector is invalid: ${problem}`, path);
}

function checkPlainVolume(checks: Checks, value: Fields): void {
  checkName(checks, value, MAX_NAME_LENGTH);
  checkProvisioning(checks, value, { isRequired: true, hasSize: true });
  checkEncryption(checks, value);
}

function checkUserVolume(checks: Checks, value: Fields): void {
  checkName(checks, value, MAX_NAME_LENGTH);
  const type = pickText(value, "volumeType") || "partition";
  if (type === "directory") checkDirectory(checks, value);
  else if (type === "disk" || type === "partition") {
    checkProvisioning(checks, value, { isRequired: true, hasSize: type === "partition" });
    checkFilesystem(checks, value);
    checkEncryption(checks, value);
  } else if (type === "tmpfs" && checks.minor >= 15) checkTmpfs(checks, value);
  else addError(checks, `unsupported volume type ${quote(type)}`, "volumeType");
  for (const path of ["mount.owner", "mount.group"]) {
    const id = pickNumber(value, path);
    addErrors(checks, [id > MAX_ID, path, `${path} must be at most ${MAX_ID}, got ${id}`]);
  }
  addErrors(checks, [
    pickNumber(value, "mount.mode") > 0o7777,
    "mount.mode",
    "mount.mode may only contain permission, setuid, setgid and sticky bits",
  ]);
  checkMaintenance(checks, value);
}

function checkTmpfs(checks: Checks, value: Fields): void {
  const path = "provisioning.maxSize";
  const size = pickText(value, path);
  addErrors(
    checks,
    [size === "", path, `${path} is required for volumeType tmpfs`],
    [isNegative(value, path), path, `${path} cannot be negative for volumeType tmpfs`],
  );
  if (size.endsWith("%") && parseInt(size) > 50) {
    const message = `${path} ${parseInt(size)}% for volumeType tmpfs is above 50% of the memory: ` +
      "tmpfs memory is not freed by the OOM killer and can only be swapped out, so it might " +
      "exhaust the memory";
    addWarning(checks, message, path);
  }
  const fields = ["provisioning.minSize", "provisioning.grow", "provisioning.diskSelector.match"];
  const parts = ["encryption", "filesystem", "trim", "scrub"];
  for (
    const field of [
      ...fields.filter((field) => isPresent(value, field)),
      ...parts.filter((part) => hasPart("UserVolumeConfig", value, part)),
    ]
  ) {
    const what = parts.includes(field) ? `${field} spec` : field.replace(".match", "");
    addError(checks, `${what} is invalid for volumeType tmpfs`, field);
  }
}

function checkDirectory(checks: Checks, value: Fields): void {
  for (const part of ["provisioning", "encryption", "filesystem"]) {
    if (!hasPart("UserVolumeConfig", value, part)) continue;
    addError(checks, `${part} spec is invalid for volumeType directory`, part);
  }
  if (checks.minor < 14 && hasPart("UserVolumeConfig", value, "mount")) {
    addError(checks, "mount spec is invalid for volumeType directory", "mount");
  } else if (pick(value, "mount.disableAccessTime") !== undefined) {
    const message = "mount.disableAccessTime is invalid for volumeType directory";
    addError(checks, message, "mount.disableAccessTime");
  }
}

/** Whether a section of a document is not empty. */
function hasPart(kind: string, value: Fields, part: string): boolean {
  const type = documentType(kind)?.fields.get(part)?.type;
  return type !== undefined && !isEmpty(type, value[part]);
}

function checkFilesystem(checks: Checks, value: Fields): void {
  const type = pickText(value, "filesystem.type");
  const fail = (message: string) => addError(checks, message, "filesystem");
  if (!["", "none", "xfs", "ext4", ...checks.minor >= 14 ? ["btrfs"] : []].includes(type)) {
    fail(`unsupported filesystem type: ${type}`);
    return;
  }
  // Without a type the volume gets xfs.
  const isXfs = ["", "none", "xfs"].includes(type);
  if (isTrue(value, "filesystem.projectQuotaSupport") && !isXfs) {
    fail("project quota support is only available for xfs filesystem");
  } else if (pick(value, "filesystem.xfs") !== undefined && !isXfs) {
    fail("xfs options are only available for xfs filesystem");
  }
}

function checkSystemVolume(checks: Checks, value: Fields): void {
  const name = pickText(value, "name");
  const since = SYSTEM_VOLUMES.get(name);
  if (since === undefined || since > checks.minor) {
    const known = [...SYSTEM_VOLUMES].filter(([, from]) => from <= checks.minor)
      .map(([volume]) => quote(volume)).join(" ");
    addError(checks, `only [${known}] volumes are supported`, "name");
    return;
  }
  const has = (part: string) => hasPart("VolumeConfig", value, part);
  const refuse = (part: string) =>
    addError(checks, `${part} config is not allowed for the ${quote(name)} volume`, part);
  if (name === "STATE") {
    if (has("provisioning")) refuse("provisioning");
    for (const key of pickList(value, "encryption.keys")) {
      if (!isTrue(key, "lockToState")) continue;
      const message = `state-locked key is not allowed for the ${quote(name)} volume`;
      addError(checks, message, "encryption.keys");
    }
  }
  const isFixed = name === "STATE" || name === "IMAGECACHE";
  if (isFixed && checks.minor >= 14 && has("mount")) refuse("mount");
  if (name === "IMAGECACHE" && has("filesystem")) refuse("filesystem");
  if (since >= 14 && has("mount") && !has("provisioning")) {
    addError(
      checks,
      `mount config for the ${quote(name)} volume is only supported when it is provisioned ` +
        "onto a dedicated partition",
      "mount",
    );
  }
  checkProvisioning(checks, value, { isRequired: false, hasSize: true });
  checkEncryption(checks, value);
  checkMaintenance(checks, value);
}

function checkProvisioning(
  checks: Checks,
  value: Fields,
  { isRequired, hasSize }: { readonly isRequired: boolean; readonly hasSize: boolean },
): void {
  const match = pickText(value, "provisioning.diskSelector.match");
  if (match !== "") checkCel(checks, value, "disk", "provisioning.diskSelector.match");
  else if (isRequired) addError(checks, "disk selector is required", "provisioning.diskSelector");
  const [min, max] = [
    pickText(value, "provisioning.minSize"),
    pickText(value, "provisioning.maxSize"),
  ];
  const fail = (message: string) => addError(checks, message, "provisioning");
  if (!hasSize) {
    const isSized = min !== "" || max !== "";
    if (checks.minor < 15 && (isSized || isPresent(value, "provisioning.grow"))) {
      fail("min size, max size and grow are not supported");
    } else if (isSized) fail("min size and max size are not supported");
    return;
  }
  if (checks.minor < 13 && max.startsWith("-")) {
    fail("a negative size requires Talos 1.13 or later");
  }
  if (min !== "" && max !== "" && !max.includes("%") && !max.startsWith("-")) {
    if (parseBytes(min.replace(/^-/, "")) > parseBytes(max)) {
      fail("min size is greater than max size");
    }
  } else if (isRequired && min === "" && max === "") fail("min size or max size is required");
  if (min.startsWith("-")) fail("min size cannot be negative");
}

function checkEncryption(checks: Checks, value: Fields): void {
  const encryption = pick(value, "encryption");
  const provider = pickText(encryption, "provider");
  const keys = pickList(encryption, "keys");
  if (encryption === undefined || (provider === "" && keys.length === 0)) return;
  const fail = (message: string) => addError(checks, message, "encryption");
  if (provider !== "luks2") fail(`unsupported encryption provider: ${provider || "none"}`);
  if (keys.length === 0) fail("encryption keys are required");
  const slots = new Set<number>();
  for (const key of keys) {
    const slot = pickNumber(key, "slot");
    if (slots.has(slot)) fail(`duplicate key slot ${slot}`);
    slots.add(slot);
    if (["static", "nodeID", "kms", "tpm"].every((kind) => pick(key, kind) === undefined)) {
      fail(`at least one encryption key type must be specified for slot ${slot}`);
    }
    for (const register of pickList(key, "tpm.options.pcrs")) {
      const number = Number(register);
      if (number < 0 || number > 23) fail(`TPM PCR ${number} is out of range (0-23)`);
    }
  }
}

function checkMaintenance(checks: Checks, value: Fields): void {
  addProblem(checks, trimProblem(pick(value, "trim")), "trim", "trim ");
  checkInterval(checks, value, "scrub.interval");
}

function checkInterval(checks: Checks, value: Fields, path: string): void {
  const interval = pickText(value, path);
  if (interval !== "" && pickSeconds(value, path) < MIN_SCRUB_INTERVAL_S) {
    addError(checks, `scrub interval: minimum value is ${MIN_SCRUB_INTERVAL_S}s`, path);
  }
}

function trimProblem(trim: unknown): string | undefined {
  const chunk = pickBytes(trim, "chunkSize");
  return firstProblem(
    [isNegative(trim, "interval"), "interval cannot be negative"],
    [isNegative(trim, "chunkDelay"), "chunk delay cannot be negative"],
    [isNegative(trim, "chunkSize"), "chunk size cannot be negative"],
    [chunk > 0 && chunk < 1 << 20, "chunk size cannot be less than 1.0 MiB"],
    [isNegative(trim, "minLength"), "minimum length cannot be negative"],
    [pickBytes(trim, "minLength") > 128 << 20, "minimum length cannot be greater than 128 MiB"],
  );
}

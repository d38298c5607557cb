// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the documents that write files to the host or into an extension service. @module */

import {
  addError,
  addProblem,
  type Checks,
  firstProblem,
  isFrom,
  isPresent,
  isRepeated,
  pickList,
  pickText,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { cleanPath, isUnder } from "./values.ts";

const MANAGED_FILES = [
  "resolv.conf",
  "hosts",
  "machine-id",
  "extensions.yaml",
  "localtime",
  "os-release",
  "xattr.conf",
  "iscsi/initiatorname.iscsi",
  "nvme/hostid",
  "nvme/hostnqn",
];

const MANAGED_FOLDERS = [
  "apparmor.d",
  "apparmor",
  "ca-certificates",
  "cni",
  "cri",
  "kubernetes",
  "lvm",
  "pki",
  "selinux",
  "ssl",
];

/** Checks an EtcFileConfig, whose name is a path below `/etc`. */
export function checkEtcFile(checks: Checks, value: Fields): void {
  const name = pickText(value, "name");
  const clean = cleanPath(name);
  // Earlier releases take unclean paths, and manage all of two more folders.
  const isExact = isFrom(checks, "1.14.8");
  const folders = isExact ? MANAGED_FOLDERS : [...MANAGED_FOLDERS, "iscsi", "nvme"];
  const isManaged = MANAGED_FILES.some((file) => file === name || isUnder(file, name)) ||
    folders.some((folder) => folder === name || isUnder(name, folder));
  const isLocal = !/^[./]/.test(name) && !/^\.\.(?:\/|$)/.test(clean);
  const problem = firstProblem(
    [name === "", "name cannot be empty"],
    [!isLocal || isExact && name !== clean, `${quote(name)} must be a local path`],
    [isManaged, `${quote(name)} is managed by Talos`],
  );
  addProblem(checks, problem, "name", "user etc file ");
}

/** Checks an ExtensionServiceConfig. Talos reports only its first problem. */
export function checkExtensionService(checks: Checks, value: Fields): void {
  const name = pickText(value, "name");
  const files = pickList(value, "configFiles");
  const isStrict = checks.minor >= 15;
  const of = `for extension ${quote(name)}`;
  const nameProblem = firstProblem(
    [name === "", "name is required"],
    [isStrict && /[^-_a-z0-9]/.test(name), `name ${quote(name)} is invalid`],
  );
  if (nameProblem !== undefined) return addError(checks, nameProblem, "name");
  if (files.length === 0 && pickList(value, "environment").length === 0) {
    return addError(checks, `no config files found ${of}`, "configFiles");
  }
  const paths = files.map((file) => pickText(file, "mountPath"));
  for (const [i, path] of paths.entries()) {
    const place = `configFiles[${i}]`;
    if (!isPresent(files[i], "content")) {
      return addError(checks, `extension content is required ${of}`, place);
    }
    if (path === "") return addError(checks, `extension mount path is required ${of}`, place);
    const parent = paths.find((other) => other.length > 1 && isUnder(path, other));
    const problem = firstProblem(
      [!path.startsWith("/") || path === "/" || path !== cleanPath(path), "is invalid"],
      [isRepeated(paths, i), "is duplicated"],
      [parent !== undefined, `is under ${quote(parent ?? "")}`],
    );
    if (!isStrict || problem === undefined) continue;
    const message = `extension mount path ${quote(path)} ${problem} ${of}: mount paths must be ` +
      'absolute and distinct, without ".", ".." or extra slashes';
    return addError(checks, message, `${place}.mountPath`);
  }
}

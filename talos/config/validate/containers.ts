// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks of documents about containers that a machine runs outside Kubernetes.
 *
 * @module
 */

import {
  addError,
  addProblem,
  addWarning,
  type Checks,
  type DocumentCheck,
  firstProblem,
  isPresent,
  pickNumber,
  pickText,
  pickTexts,
  quote,
} from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { parseBytes } from "../schema/scalars.ts";
import { checkLifecycle } from "./container_lifecycle.ts";
import { checkMountsAndDevices } from "./container_mounts.ts";
import { MAX_ID, millicoresProblem } from "./values.ts";

/** Checks by kind. */
export const CONTAINER_CHECKS: Readonly<Record<string, DocumentCheck>> = {
  ContainerConfig: (checks, value) => {
    const name = pickText(value, "name");
    checkName(checks, name);
    checkImage(checks, name, pickText(value, "image"));
    for (const [i, variable] of pickTexts(value, "environment").entries()) {
      if (variable.includes("=")) continue;
      // The text may be the value of a secret whose name was forgotten.
      addError(checks, `environment[${i}]: must be in KEY=value form`, `environment[${i}]`);
    }
    checkMountsAndDevices(checks, value);
    checkSecurity(checks, value);
    checkLimits(checks, value);
    checkLifecycle(checks, value);
    for (const field of ["uid", "gid"]) {
      const path = `runAs.${field}`;
      const id = pickNumber(value, path);
      const max = checks.minor >= 15 ? MAX_ID : 2 ** 31 - 1;
      if (id > max) addError(checks, `${path} must be at most ${max}, got ${id}`, path);
    }
  },
};

function checkName(checks: Checks, name: string): void {
  if (name === "") addError(checks, "name is required", "name");
  else if (name.length > 63) {
    addError(checks, `name ${quote(name)} must be 63 characters or fewer`, "name");
  } else if (!/^[a-z0-9-]+$/.test(name)) {
    const message = `name ${
      quote(name)
    }: name can only contain lowercase ASCII letters, digits and hyphens`;
    addError(checks, message, "name");
  }
}

/** A first part with a dot or a colon is the registry. The group is the repository. */
const IMAGE =
  /^(?:(?=[^/]*[.:])(?:[\w.:[\]-]+:\d*|[\w.!$&'()*+,;=~-]+)\/|(?![^/]*[.:][^/]*\/))([a-z0-9._/-]{1,255})(?::[\w.-]{1,128})?(?:@sha256:[0-9a-f]{64})?$/;

function checkImage(checks: Checks, name: string, image: string): void {
  if (image === "") addError(checks, "image is required", "image");
  else if (checks.minor >= 15 && /^https?:\/\//.test(image)) {
    addError(checks, `invalid image reference ${quote(image)}: remove the URL scheme`, "image");
  } else if ((IMAGE.exec(image)?.[1] ?? "").length < (checks.minor >= 15 ? 1 : 2)) {
    const message = `invalid image reference ${quote(image)}: could not parse reference: ${image}`;
    addError(checks, message, "image");
  } else if (!image.includes("@")) {
    const message = `container ${quote(name)}: image ${quote(image)} is not digest-pinned, ` +
      "the running image may change on restart";
    addWarning(checks, message, "image");
  }
}

function checkSecurity(checks: Checks, value: Fields): void {
  const fail = (message: string) => addError(checks, message, "security");
  const profile = pickText(value, "security.profile") || "restricted";
  if (profile !== "restricted" && profile !== "privileged") {
    fail(`unsupported security profile ${quote(profile)}, expected restricted or privileged`);
  }
  addProblem(checks, seccompProblem(value), "security.seccompProfile");
  const [added, dropped] = ["add", "drop"].map((field) =>
    pickTexts(value, `security.capabilities.${field}`)
  );
  for (const name of added ?? []) {
    if (name === "ALL") {
      fail("capabilities.add does not accept ALL, use profile: privileged instead");
    } else checkCapability(fail, "capabilities.add", name);
  }
  for (const name of dropped ?? []) {
    if (name !== "ALL") checkCapability(fail, "capabilities.drop", name);
  }
  for (const name of added ?? []) {
    if (dropped?.includes(name)) fail(`capability ${quote(name)} appears in both add and drop`);
  }
  const mode = pickText(value, "network.mode");
  if (!["", "none", "host"].includes(mode)) {
    addError(checks, `unsupported network mode ${quote(mode)}, expected none or host`, "network");
  }
}

function seccompProblem(value: Fields): string | undefined {
  const path = "security.seccompProfile";
  const type = pickText(value, `${path}.type`) || "default";
  const hasName = isPresent(value, `${path}.localhostProfile`);
  const problem = hasName ? "only allowed" : "required";
  return firstProblem([
    !["default", "unconfined", "localhost"].includes(type),
    `unsupported seccomp profile ${quote(type)}, expected default, unconfined or localhost`,
  ], [
    hasName !== (type === "localhost"),
    `seccompProfile.localhostProfile is ${problem} with seccompProfile.type: localhost`,
  ]);
}

function checkCapability(fail: (message: string) => void, field: string, name: string): void {
  const quoted = quote(name);
  if (name === "") fail(`${field}: capability name must not be empty`);
  else if (name.startsWith("CAP_")) {
    fail(`${field}: capability ${quoted} must be given without the CAP_ prefix`);
  } else if (name.toUpperCase() !== name) fail(`${field}: capability ${quoted} must be upper case`);
  else if (!/^[A-Z_]+$/.test(name)) {
    fail(`${field}: capability ${quoted} may only contain upper case letters and underscores`);
  }
}

function checkLimits(checks: Checks, value: Fields): void {
  for (const field of ["memory", "swap"]) {
    const size = pickText(value, `resources.limits.${field}`);
    if (size === "" || isSize(size)) continue;
    const message = `limits.${field} ${quote(size)} is not a valid size`;
    addError(checks, message, `resources.limits.${field}`);
  }
  const cpu = pickText(value, "resources.limits.cpu");
  if (cpu !== "") addProblem(checks, millicoresProblem(cpu), "resources.limits.cpu", "limits.cpu ");
}

function isSize(text: string): boolean {
  try {
    parseBytes(text);
    return true;
  } catch {
    return false;
  }
}

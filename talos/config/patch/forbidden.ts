// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Rejects user patches that set fields which the server manages: identity, secrets, roles and
 * installation.
 *
 * A field is rejected even if it is null, empty or marked for deletion. The only exception is the
 * path of the install disk.
 *
 * @module
 */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { copyDocuments } from "../../../lib/lang/yaml/copy.ts";
import { withExampleValues } from "../../../lib/lang/yaml/variables.ts";
import { isNull } from "../../../lib/lang/yaml/resolve.ts";
import { decodeAny } from "../schema/decode.ts";
import { orderAny } from "../schema/encode.ts";
import { formatErrors } from "../error_list.ts";
import { parseStrategicPatch } from "./patch.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { StepBudget } from "../../../lib/lang/yaml/node.ts";
import { parseConfigText } from "../config_text.ts";
import { joinDocuments, PATCH_LAYOUT, writeYaml } from "../../../lib/lang/yaml/write.ts";
import { type LoadOptions, loadOptionsFor, refuseUnknownDocuments } from "../config_load.ts";

const INSTALL_DISK = "machine.install.disk";

/** Fields of the main document. */
const FORBIDDEN_FIELDS: readonly string[] = [
  "cluster.clusterName",
  "cluster.id",
  "cluster.controlPlane.endpoint",
  "cluster.token",
  "cluster.secret",
  "cluster.aescbcEncryptionSecret",
  "cluster.secretboxEncryptionSecret",
  "cluster.ca",
  "cluster.acceptedCAs",
  "cluster.serviceAccount",
  "machine.token",
  "machine.ca",
  "machine.type",
  INSTALL_DISK,
  "machine.install.extensions",
  "machine.acceptedCAs",
];

const FORBIDDEN_DOCUMENTS: ReadonlySet<string> = new Set([
  "UnattendedInstallConfig",
  "DiscoveryIdentityConfig",
  "KubeClusterConfig",
  "KubeEtcdEncryptionConfig",
  "KubeAPIServerCAConfig",
  "KubeAggregatorCAConfig",
  "EtcdCAConfig",
]);

/** Fields of other documents, by kind. */
const FORBIDDEN_DOCUMENT_FIELDS: ReadonlyMap<string, readonly string[]> = new Map([
  ["KubeServiceAccountConfig", ["issuer.privateKey"]],
]);

/** Lists of roles, by kind; the main document has no kind. */
const ROLE_LISTS: ReadonlyMap<string, string> = new Map([
  ["", "machine.features.kubernetesTalosAPIAccess.allowedRoles"],
  ["KubeTalosAPIAccessConfig", "allowedRoles"],
]);

const FORBIDDEN_ROLE = "os:admin";

/** Whether the server manages a document kind, or the field at this path in it. */
export function isForbidden(kind: string, field = ""): boolean {
  return FORBIDDEN_DOCUMENTS.has(kind) || fieldsOf(kind === MAIN_KIND ? "" : kind).includes(field);
}

/** The install disk that a patch selects, if any. */
export function installDiskOf(text: string): string | undefined {
  // This rules out most patches without parsing them.
  if (!/\binstall["']?\s*:/.test(text) || !/\bdisk["']?\s*:/.test(text)) return undefined;
  try {
    return readDocuments(text).map(diskOf).findLast((disk) => disk !== undefined);
  } catch (error) {
    if (codeOf(error) === "invalidArgument") return undefined;
    throw error;
  }
}

function diskOf(document: PatchDocument): string | undefined {
  const disk = findParent(document, INSTALL_DISK)?.[0].get("disk");
  return kindOf(document) === "" && typeof disk === "string" && disk !== "" ? disk : undefined;
}

/**
 * A patch without the install disk that it selects; empty if nothing remains. The server checks the
 * disk and writes it in the form of the machine's Talos version.
 */
export function withoutInstallDisk(text: string): string {
  if (installDiskOf(text) === undefined) return text;
  const kept = copyDocuments(parseConfigText(text)).filter((document) => {
    if (!(document instanceof Map)) return false;
    if (!hasField(document, INSTALL_DISK)) return true;
    removeField(document, INSTALL_DISK);
    for (const field of ["machine.install", "machine"]) {
      const [parent, key = ""] = findParent(document, field) ?? [];
      const value = parent?.get(key);
      if (value instanceof Map && value.size === 0) parent?.delete(key);
    }
    return document.size > 0;
  });
  return joinDocuments(kept.map((document) => writeYaml(document, PATCH_LAYOUT)));
}

/** An item of the error detail `findings`: a mistake, with its line or with a name to look for. */
export interface PatchFinding {
  readonly message: string;
  readonly line?: number;
  /** The path of a field, or the kind of a document. */
  readonly name?: string;
}

/**
 * Checks a user's patch.
 *
 * @param talosVersion The release that the patch is for, which may take unknown documents and fields.
 * @throws CodedError `invalidArgument` if it is not a strategic merge patch; `permissionDenied`,
 * listing every violation, if it sets forbidden fields.
 */
export function checkUserPatch(
  text: string,
  talosVersion?: string,
  options: LoadOptions = loadOptionsFor(talosVersion),
): void {
  const findings: PatchFinding[] = [];
  const documents = readWithVariables(text, options);
  refuseUnknownDocuments(text, talosVersion);
  for (const document of documents) {
    const kind = kindOf(document);
    if (FORBIDDEN_DOCUMENTS.has(kind)) {
      findings.push({
        name: kind,
        message: `the "${kind}" document is not allowed in the config patch`,
      });
      continue;
    }
    const disk = diskOf(document);
    if (disk !== undefined && !disk.startsWith("/dev/")) {
      throw new CodedError(
        "invalidArgument",
        `${INSTALL_DISK} must be a path under "/dev/": got "${disk}"`,
      );
    }
    for (const field of fieldsOf(kind)) {
      if (hasField(document, field) && (field !== INSTALL_DISK || disk === undefined)) {
        findings.push({
          name: field,
          message: `overriding "${field}" is not allowed in the config patch`,
        });
      }
    }
    const list = ROLE_LISTS.get(kind) ?? "";
    for (const element of rolesOf(document, list)) {
      if (element === FORBIDDEN_ROLE) {
        findings.push({
          name: list,
          message: `element "${FORBIDDEN_ROLE}" is not allowed in field "${list}"`,
        });
      }
    }
  }
  if (findings.length === 0) return;
  const message = formatErrors(findings.map(({ message }) => message));
  throw new CodedError("permissionDenied", message, { details: { findings } });
}

/**
 * Removes the forbidden fields and documents from a patch. The result has sorted keys, and is empty
 * if nothing remains.
 *
 * @throws CodedError `invalidArgument` if it is not a strategic merge patch.
 */
export function sanitizeUserPatch(text: string): string {
  refuseUnknownDocuments(text);
  parseStrategicPatch(parseConfigText(text), loadOptionsFor());
  return editPatch(text, (document) => {
    const kind = kindOf(document);
    if (FORBIDDEN_DOCUMENTS.has(kind)) return document.clear();
    for (const field of fieldsOf(kind)) removeField(document, field);
    for (const [key, value] of document) {
      if (value instanceof Map && value.size === 0) document.delete(key);
    }
    removeRoles(document, ROLE_LISTS.get(kind) ?? "");
  });
}

/**
 * Changes each document of a patch in place, and drops those that become empty.
 *
 * @throws CodedError `invalidArgument` if it is not a strategic merge patch.
 */
export function editPatch(text: string, edit: (document: Map<string, unknown>) => void): string {
  const kept: string[] = [];
  for (const document of readDocuments(text)) {
    edit(document);
    const isEmpty = [...document.keys()].every((key) => key === "apiVersion" || key === "kind");
    if (!isEmpty) kept.push(writeYaml(orderAny(document), PATCH_LAYOUT));
  }
  return joinDocuments(kept);
}

type PatchDocument = Map<string, unknown>;

function readDocuments(text: string, options: LoadOptions = {}): PatchDocument[] {
  const parsed = parseConfigText(text);
  // Load strictly first, so that a patch that Talos would reject fails with Talos's message.
  parseStrategicPatch(parsed, options);
  const budget = new StepBudget(parsed);
  return parsed.roots.filter(({ node }) => !isNull(node))
    .map(({ node }) => decodeAny(node, budget)).filter((value) => value instanceof Map);
}

/** A field that holds an address cannot be read while it has a reference to a variable. */
function readWithVariables(text: string, options: LoadOptions): PatchDocument[] {
  try {
    return readDocuments(text, options);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument" || withExampleValues(text) === text) throw error;
    return readDocuments(withExampleValues(text), options);
  }
}

function kindOf(document: PatchDocument): string {
  const kind = document.get("kind");
  return typeof kind === "string" ? kind : "";
}

function fieldsOf(kind: string): readonly string[] {
  return kind === "" ? FORBIDDEN_FIELDS : FORBIDDEN_DOCUMENT_FIELDS.get(kind) ?? [];
}

/** The mapping that holds a field, and the field's own name. */
function findParent(document: PatchDocument, field: string): [PatchDocument, string] | undefined {
  const steps = field.split(".");
  const last = steps.pop() ?? "";
  let parent: unknown = document;
  for (const step of steps) parent = parent instanceof Map ? parent.get(step) : undefined;
  return parent instanceof Map ? [parent, last] : undefined;
}

function hasField(document: PatchDocument, field: string): boolean {
  const found = findParent(document, field);
  return found !== undefined && found[0].has(found[1]);
}

function removeField(document: PatchDocument, field: string): void {
  const found = findParent(document, field);
  found?.[0].delete(found[1]);
}

function rolesOf(document: PatchDocument, field: string): readonly unknown[] {
  const found = field === "" ? undefined : findParent(document, field);
  const value = found?.[0].get(found[1]);
  return Array.isArray(value) ? value : [];
}

function removeRoles(document: PatchDocument, field: string): void {
  const roles = rolesOf(document, field);
  const kept = roles.filter((role) => role !== FORBIDDEN_ROLE);
  if (kept.length === roles.length) return;
  if (kept.length === 0) removeField(document, field);
  else findParent(document, field)?.[0].set(field.split(".").at(-1) ?? "", kept);
}

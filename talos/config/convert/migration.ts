// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rewrites a whole configuration with the documents of a Talos version. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { talosMinor, versionOfImage } from "../../../lib/lang/version.ts";
import { installerOf } from "../adoption/findings.ts";
import { encodeConfig, loadConfig } from "../config_load.ts";
import { parseContract } from "../contract.ts";
import { documentType, PREVIOUS_SCHEMA_VERSION, SCHEMA_VERSION } from "../schema/schema.ts";
import { isNewerThanSchema } from "../schema/unknown_document.ts";
import { listUnknownFields } from "../schema/unknown_fields.ts";
import { pickEntries } from "../validate/checks.ts";
import { CONTROL_PLANE_KINDS } from "../validate/conflicts.ts";
import { listConfigErrors } from "../validate/validate.ts";
import { correct } from "./corrections.ts";
import { type Draft, draftOf, isBlank, isControlPlane, read, take } from "./draft.ts";
import { MIGRATION_STEPS, type MigrationStep } from "./migration_steps.ts";

/** A deprecated setting that stays in the v1alpha1 document, where Talos still reads it. */
export interface KeptSetting {
  readonly field: string;
  readonly reason: string;
}

export interface Migration {
  readonly config: string;
  readonly kept: readonly KeptSetting[];
  /** Says that the version is later than those whose rules are known. */
  readonly notice: string | undefined;
}

/** The deprecated fields whose documents differ in their meaning or in when they apply, with the first of these. */
const BY_HAND: Readonly<Record<string, string>> = {
  "machine.network.interfaces": "LinkConfig",
  "machine.network.extraHostEntries": "StaticHostConfig",
  "machine.registries": "RegistryMirrorConfig",
  "machine.disks": "UserVolumeConfig",
  "machine.systemDiskEncryption": "VolumeConfig",
  "machine.env": "EnvironmentConfig",
  "machine.udev": "UdevRulesConfig",
  "machine.baseRuntimeSpecOverrides": "CRIBaseRuntimeSpecConfig",
  "machine.install": "UnattendedInstallConfig",
  "machine.pods": "KubeStaticPodConfig",
  "machine.features.imageCache": "ImageCacheConfig",
  "cluster.extraManifests": "KubeExternalManifestConfig",
};

const FILES_BY_HAND = "files are not converted. A file in /etc that Talos does not manage can " +
  'become an EtcFileConfig, named without "/etc/", and containerd\'s 20-customization.part a ' +
  "CRICustomizationConfig; other files, such as those in /var, have no document";

function textOf(draft: Draft): string {
  return encodeConfig([...draft.values()]);
}

/** An empty value means nothing, but Talos refuses it beside the document. */
function dropEmpty(draft: Draft, field: string): void {
  for (const [name, value] of pickEntries({ section: read(draft, field) }, "section")) {
    if (Array.isArray(value) && value.length === 0) take(draft, `${field}.${name}`);
  }
  const value = read(draft, field);
  if (value instanceof Map ? value.size === 0 : isBlank(value)) take(draft, field);
}

/** Returns the new draft, or why the step cannot be made. */
function attempt(given: Draft, step: MigrationStep, version: string): Draft | string {
  const draft = new Map(given);
  const problem = step.move(draft);
  if (problem) return problem;
  const rest = step.fields.flatMap((field) => {
    dropEmpty(draft, field);
    return pickEntries({ section: read(draft, field) }, "section").map(([name]) => name);
  });
  if (rest.length > 0) return `${step.kind} has no equivalent of its ${rest.join(" and ")}`;
  if (listUnknownFields(draft.values()).length < listUnknownFields(given.values()).length) {
    return "it has a field that this version of Batuta does not know";
  }
  const errors = listConfigErrors(textOf(draft), version);
  return errors.length > 0
    ? `${refuserOf(version)} would refuse ${step.kind}: ${listedNames(errors, 1)}`
    : draft;
}

function refuserOf(version: string): string {
  return talosMinor(version) > talosMinor(SCHEMA_VERSION) ? `Talos ${SCHEMA_VERSION}` : "Talos";
}

function noticeOf(version: string): string | undefined {
  return talosMinor(version) > talosMinor(SCHEMA_VERSION)
    ? `not checked for Talos ${
      version.replace(/^v/, "")
    }: the conversion follows the rules of ${SCHEMA_VERSION}`
    : undefined;
}

/** The older of the two newest minor versions, unless the configuration is for the newer one. */
function defaultVersionOf(config: string): string {
  const installer = versionOfImage(installerOf(loadConfig(config))) ?? "";
  if (isNewerThanSchema(installer) && talosMinor(installer) >= 0) return installer;
  const isNewer = talosMinor(installer) >= talosMinor(SCHEMA_VERSION) ||
    listConfigErrors(config, PREVIOUS_SCHEMA_VERSION).length > 0;
  return isNewer ? SCHEMA_VERSION : PREVIOUS_SCHEMA_VERSION;
}

/**
 * Moves every setting into its document if Talos then does the same, and names the others.
 *
 * @param wanted The version of Talos; by default that of {@linkcode defaultVersionOf}.
 * @throws CodedError `invalidArgument` for a patch, or a configuration that this Talos refuses.
 */
export function migrateConfig(config: string, wanted?: string): Migration {
  if (config.trim() === "") {
    throw new CodedError(
      "invalidArgument",
      'The file is empty. If "> FILE" named the input, the shell has emptied it: render it again',
    );
  }
  const talosVersion = wanted ?? defaultVersionOf(config);
  const minor = parseContract(talosVersion) % 1000;
  const isKnown = (kind: string, since = documentType(kind)?.since ?? 0) => since <= minor;
  let draft = draftOf(loadConfig(config));
  if (!read(draft, "machine.type") || !read(draft, "machine.ca")) {
    throw new CodedError(
      "invalidArgument",
      "Cannot convert a patch, because its effect depends on the rest: pass a node's whole configuration",
    );
  }
  const notice = noticeOf(talosVersion);
  const errors = listConfigErrors(config, talosVersion);
  if (errors.length > 0) {
    const refusal = `${refuserOf(talosVersion)} refuses it as it is: ${errors.join("; ")}`;
    throw new CodedError("invalidArgument", notice ? `${refusal} (${notice})` : refusal);
  }
  correct(draft, new Map(draft), minor);
  const kept: KeptSetting[] = [];
  for (const step of MIGRATION_STEPS.filter(({ kind, since }) => isKnown(kind, since))) {
    for (const field of step.fields) dropEmpty(draft, field);
    const field = step.fields.filter((each) => read(draft, each) !== undefined).join(", ");
    if (field === "") continue;
    const result = CONTROL_PLANE_KINDS.has(step.kind) && !isControlPlane(draft)
      ? `only a control plane may have ${step.kind}`
      : attempt(draft, step, talosVersion);
    if (typeof result === "string") kept.push({ field, reason: result });
    else draft = result;
  }
  for (const [field, kind] of Object.entries(BY_HAND)) {
    if (!isKnown(kind) || isBlank(read(draft, field))) continue;
    kept.push({ field, reason: `documents such as ${kind} are not converted; write them by hand` });
  }
  if (isKnown("EtcFileConfig") && !isBlank(read(draft, "machine.files"))) {
    kept.push({ field: "machine.files", reason: FILES_BY_HAND });
  }
  return { config: textOf(draft), kept, notice };
}

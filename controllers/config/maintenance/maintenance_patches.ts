// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the documents of a machine's config patches that apply in maintenance mode. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { listedSecrets } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_APPLY_IN_MAINTENANCE, LABEL_DISABLED } from "../../../resources/labels.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { NETWORK_KINDS } from "../../../talos/config/effects/table.ts";
import { parsePatch, patchConfig } from "../../../talos/config/patch/patch.ts";
import type { PlainDocument } from "../../../talos/config/site.ts";
import { validateConfig } from "../../../talos/config/validate/validate.ts";

type Patch = Resource<typeof ConfigPatch>;

/** The kinds that work without a cluster, and that neither write to a disk nor name the server. */
const KINDS = NETWORK_KINDS.difference(new Set(["SideroLinkConfig"])).union(
  new Set([
    "EnvironmentConfig",
    "HostnameConfig",
    "RegistryAuthConfig",
    "RegistryMirrorConfig",
    "RegistryTLSConfig",
    "TimeSyncConfig",
    "TrustedRootsConfig",
  ]),
);

/** Merges the patches in their order. Returns an error text if the machine would refuse them. */
export function maintenanceDocuments(
  patches: readonly Patch[],
  textOf: (patch: Patch) => string,
  talosVersion: string,
): PlainDocument[] | string {
  const chosen = patches.filter(({ metadata }) =>
    ANNOTATION_APPLY_IN_MAINTENANCE in metadata.annotations && metadata.phase === "running" &&
    !(LABEL_DISABLED in metadata.labels)
  );
  const refusal = (why: string): string =>
    `cannot apply ${chosen.map(({ metadata }) => `"${metadata.id}"`).join(", ")} ` +
    `in maintenance mode: ${why}`;
  if (chosen.some(({ metadata }) => listedSecrets(metadata).length > 0)) {
    return refusal("write-only secrets belong to a cluster");
  }
  try {
    const parts = chosen.map((patch) => parsePatch(textOf(patch)))
      .flatMap((patch) => patch.form === "strategic" ? patch.parts : [])
      .filter((part) => part.kind === "merge" && KINDS.has(part.document.kind));
    if (parts.length === 0) return [];
    const text = patchConfig([], parts.map((part) => ({ form: "strategic", parts: [part] })));
    const errors = validateConfig(text, { talosVersion, mode: "metal" })
      .filter(({ severity }) => severity === "error").map(({ message }) => message);
    return errors.length > 0
      ? refusal(errors.join("; "))
      : parseDocuments(text).map(({ value }) => value as PlainDocument);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return refusal(formatError(error));
  }
}

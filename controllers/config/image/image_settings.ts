// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects the extensions, kernel arguments and base schematic that users request for a machine's
 * image.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { derived, many, one, siblings } from "../../../lib/cosi/inputs.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { TalosExtensionStatus } from "../../../resources/talos_cache/runtime.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import {
  extensionNames,
  isReservedKernelArgument,
  splitArguments,
} from "../../../resources/talos/upgrade_rules.ts";
import { parseOverlay, type Tree } from "../../../talos/config/schematic_text.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";

/** An absent field keeps the value of the machine's original image. */
export interface ImageSettings {
  readonly extensions: readonly string[] | undefined;
  readonly args: readonly string[] | undefined;
  /** The base schematic, which provides the overlay, META and all other settings. */
  readonly schematic: string | undefined;
  /** The fields that replace those of the overlay. */
  readonly overlay?: Tree | undefined;
  /** A new value asks for an image with the server's present address. */
  readonly joinUrl?: string | undefined;
}

/** The extensions of a ClusterMachine: the narrowest scope wins, and lists of one scope add up. */
export const REQUESTED_EXTENSIONS = derived(
  { all: siblings(ExtensionsConfiguration, LABEL_CLUSTER) },
  ({ all }, { metadata: { id, labels } }) => {
    const byScope = Map.groupBy(
      all.filter(({ metadata }) => metadata.phase === "running"),
      ({ metadata }) =>
        metadata.labels[LABEL_CLUSTER_MACHINE]?.toLowerCase() ??
          metadata.labels[LABEL_MACHINE_SET] ?? "",
    );
    const own = byScope.get(id) ?? byScope.get(labels[LABEL_MACHINE_SET] ?? "") ?? byScope.get("");
    return own && extensionNames(own.flatMap(({ spec }) => spec.extensions));
  },
);

/** The text of the running schematic; absent if the machine does not report it. */
export const RUNNING_SCHEMATIC = derived(
  { extensions: many(TalosExtensionStatus, LABEL_CACHED_MACHINE) },
  ({ extensions }) =>
    extensions.map(({ spec }) => spec.metadata)
      .find((metadata) => metadata?.name === "schematic")?.extraInfo || undefined,
);

function argumentsOf(items: readonly string[] | string | undefined): string[] | undefined {
  if (items === undefined) return undefined;
  return splitArguments([items].flat()).filter((arg) => !isReservedKernelArgument(arg));
}

/** All requested image settings of a ClusterMachine. */
export const IMAGE_SETTINGS = derived({
  extensions: REQUESTED_EXTENSIONS,
  args: one(KernelArgs),
  settings: MACHINE_SETTINGS,
}, ({ extensions, args, settings }): ImageSettings => ({
  extensions,
  args: argumentsOf(args?.metadata.phase === "running" ? args.spec.args : settings.kernelArgs),
  overlay: settings.overlay === undefined ? undefined : parseOverlay(settings.overlay),
  schematic: settings.schematic,
  joinUrl: settings.joinTransport === undefined
    ? settings.imageJoinUrl
    : `${settings.joinTransport} ${settings.imageJoinUrl ?? ""}`,
}));

/**
 * A hash of the requested settings; empty if there are none. It is stored, so it must stay stable.
 */
export function settingsKey(
  { extensions, args, schematic, joinUrl, overlay }: ImageSettings,
): string {
  if ((extensions ?? args ?? schematic ?? joinUrl ?? overlay) === undefined) return "";
  const values = [
    extensions,
    args,
    schematic,
    ...joinUrl === undefined ? [] : [joinUrl],
    ...overlay ? [overlay] : [],
  ];
  return createHash("sha256").update(JSON.stringify(values)).digest("hex").slice(0, 16);
}

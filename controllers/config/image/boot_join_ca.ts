// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells whether a machine trusts its join URL when it boots without a configuration, and with which
 * kernel arguments it keeps doing so.
 *
 * For GRUB without the UKI's command line, Talos's installer copies `siderolink.api` and
 * `talos.config` from the running command line, but no inline configuration, and so no join CA.
 *
 * @module
 */

import { REDACTED } from "../../../lib/base/redact.ts";
import { derived, every, first, many, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { MachineJoinConfig, SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import {
  isInlineConfig,
  joinUrlOf,
  plainJoinUrl,
} from "../../../resources/talos/kernel_arguments.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";
import { TalosKernelCmdline } from "../../../resources/talos_cache/runtime.ts";
import { joinCaIn } from "../../../talos/config/join_ca.ts";
import { embeddedConfigOf, schematicParts } from "../../../talos/config/schematic_text.ts";
import { documentsOf } from "../config_text.ts";
import {
  argumentsWithJoinCa,
  EARLY,
  INLINE,
  inlineArgument,
  inlineConfigOf,
  namesConfig,
} from "./join_ca_arguments.ts";
import { withoutJoinToken } from "./rejoin_schematic.ts";
import { RUNNING_IMAGE, type RunningImage } from "./running_image.ts";

type JoinApi = SpecOf<typeof SiderolinkAPIConfig> | undefined;

/** The built-in CA of the join URL among the arguments; empty for any other URL. */
function joinCaOfUrl(args: readonly string[], api: JoinApi): string {
  const url = joinUrlOf(args);
  if (api === undefined || !url?.startsWith("https:")) return "";
  const served = [plainJoinUrl(api.machineApiAdvertisedUrl), ...api.servedJoinUrls];
  return served.includes(url) ? api.joinCa : "";
}

/** Talos joins the values of a repeated argument, so the result has each argument once. */
function packedConfigsOf(args: readonly string[]): string[] {
  return [EARLY, INLINE].flatMap((prefix) => {
    const parts = args.flatMap((arg) => arg.startsWith(prefix) ? arg.slice(prefix.length) : []);
    return parts.length === 0 ? [] : prefix + parts.join("");
  });
}

function trusts(config: string, ca: string): boolean {
  return (documentsOf(config) ?? []).some(({ kind, value }) =>
    kind === "TrustedRootsConfig" && String(value.certificates).includes(ca.trim())
  );
}

function downloadsConfig(args: readonly string[]): boolean {
  return args.some((arg) => !isInlineConfig(arg) && namesConfig(arg));
}

/**
 * Whether the machine boots with a join URL that needs the built-in CA, and without that CA. It is
 * false if the machine has not reported enough, or downloads its configuration.
 */
export function lacksJoinCa(running: RunningImage | undefined, api: JoinApi): boolean {
  if (running === undefined) return false;
  const { cmdline, text, talos, schematic } = running;
  const ca = joinCaOfUrl(cmdline, api);
  if (ca === "") return false;
  const minor = talosMinor(talos);
  const last = packedConfigsOf(cmdline)
    .findLast((arg) => arg.startsWith(INLINE) || minor >= FIRST_MINOR_WITH.earlyConfig);
  if (!last?.startsWith(INLINE) && downloadsConfig(cmdline)) return false;
  if (last !== undefined) return !last.endsWith(REDACTED) && !trusts(inlineConfigOf(last), ca);
  if (minor < FIRST_MINOR_WITH.embeddedConfig) return true;
  const isUnread = schematic !== "" && text === "";
  return !isUnread && !trusts(embeddedConfigOf(text), ca);
}

/**
 * The arguments that GRUB's command line needs from the configuration: the inline configuration
 * with which the machine has booted, or else that of its image, with the CA. Empty if it needs none.
 *
 * @param joinConfig The machine's join documents.
 */
export function joinCaArguments(
  running: RunningImage | undefined,
  api: JoinApi,
  joinConfig: string,
): string[] {
  if (running === undefined || running.bootsUki) return [];
  const image = schematicParts(running.text).args;
  const booted = running.cmdline.length > 0 ? running.cmdline : image;
  if (running.cmdline.length === 0 && joinUrlOf(image) === undefined) {
    // Before Talos 1.11, boot media do not report their arguments. The inline configuration
    // replaces any user data, so it must have the join URL too.
    const isNeeded = !running.isInstalled && joinCaIn(joinConfig) !== "";
    return isNeeded ? [inlineArgument(withoutJoinToken(joinConfig))] : [];
  }
  const isValid = (arg: string): boolean => Boolean(documentsOf(inlineConfigOf(arg))?.length);
  const packed = packedConfigsOf(booted).filter(isValid);
  if (packed.some((arg) => joinCaIn(inlineConfigOf(arg)) !== "")) return packed;
  const ca = joinCaOfUrl(booted, api);
  // The installer keeps both sources, and an inline configuration would replace them.
  const hasOtherSource = packed.length === 0 &&
    (downloadsConfig(booted) || embeddedConfigOf(running.text) !== "");
  if (ca === "" || hasOtherSource) return [];
  const source = packed.length > 0 ? packed : packedConfigsOf(image).filter(isValid);
  return argumentsWithJoinCa(source, ca);
}

/** Whether an unconfigured machine may have the join CA from its command line. */
export function mayNeedJoinCa(running: RunningImage, api: JoinApi): boolean {
  return running.cmdline.length === 0
    ? Boolean(api?.joinCa) && running.platform === "metal"
    : joinCaArguments(running, api, "").length > 0;
}

const API = quiet(first(every(SiderolinkAPIConfig)));

/** {@linkcode lacksJoinCa} for the machine with the primary's ID. */
export const LACKS_JOIN_CA = derived(
  { running: quiet(RUNNING_IMAGE), api: API },
  ({ running, api }) => lacksJoinCa(running, api?.spec),
);

/** The image of the machine with the primary's ID, and its {@linkcode joinCaArguments}. */
export const BOOT_JOIN_CA = derived({
  running: quiet(RUNNING_IMAGE),
  // Only this part of the image causes a reconcile.
  cmdline: first(many(TalosKernelCmdline, LABEL_CACHED_MACHINE)),
  api: API,
  joinConfig: quiet(one(MachineJoinConfig)),
}, ({ running, api, joinConfig }) =>
  running && {
    running,
    args: joinCaArguments(running, api?.spec, joinConfig?.spec.config?.config ?? ""),
  });

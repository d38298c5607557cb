// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks that a new image keeps the kernel arguments with which a machine reaches the server. @module */

import { RiskReason } from "../../../resources/reasons/risk.ts";
import { isJoinDocument } from "../../../talos/config/adoption/join_documents.ts";
import { documentsOf } from "../../config/config_text.ts";
import {
  argumentName,
  isInlineConfig,
  isProxyArgument,
  isStaticNetwork,
  joinUrlOf,
} from "../../../resources/talos/kernel_arguments.ts";
import type { RunningImage } from "../../config/image/running_image.ts";
import { embeddedConfigOf, schematicParts } from "../../../talos/config/schematic_text.ts";
import type { Risk } from "../risk_decision.ts";
import { inlineConfigOf } from "../../config/image/join_ca_arguments.ts";
import { isJoinCaDocument } from "../../../talos/config/join_ca.ts";

/** How the machine will boot with the new image. */
export interface NextBoot {
  readonly version: string;
  /** The kernel arguments, without those of Talos, the platform and the overlay. */
  readonly args: readonly string[];
  readonly hasEmbeddedConfig: boolean;
  /** Only the server's KMS unlocks STATE, so the machine boots only if it reaches the server. */
  readonly isSealed: () => boolean;
  /** The site's proxy is not the way to the server. */
  readonly bypassesProxy: boolean;
  /** The operator has declared that every image has the join URL. */
  readonly assumesJoinUrl: boolean;
  readonly servedUrls: readonly string[];
  /** A machine with locked disks does not trust the certificate of the join URL. */
  readonly needsPlaintextJoin?: boolean;
}

/** A machine joins without these, and then gets them from the server. */
const UNNEEDED_KINDS = ["RegistryMirrorConfig", "TimeSyncConfig", "KmsgLogConfig"];

/** Whether a partial configuration has a CA or network settings, not only the server's address. */
function isNeededToJoin(config: string): boolean {
  return (documentsOf(config) ?? []).some((document) =>
    isJoinCaDocument(document) ||
    !isJoinDocument(document) && !UNNEEDED_KINDS.includes(document.kind)
  );
}

/** The running arguments on which the connection to the server may depend. */
export function networkArgumentsOf({ cmdline, text, platform }: RunningImage): string[] {
  const { args, overlay } = schematicParts(text);
  // Clouds and overlays set net.ifnames themselves, in every image.
  const isPlainMetal = platform === "metal" && overlay === "";
  return (cmdline.length > 0 ? cmdline : args).filter((arg) =>
    isStaticNetwork(arg) || isProxyArgument(arg) && !arg.endsWith("=") ||
    arg === "net.ifnames=0" && (isPlainMetal || args.includes(arg))
  );
}

/** Whether the machine got a CA or network settings from its image or its command line. */
export function hasEarlyConfig({ cmdline, text }: RunningImage): boolean {
  return [embeddedConfigOf(text), ...cmdline.filter(isInlineConfig).map(inlineConfigOf)]
    .some((config) => config !== "" && isNeededToJoin(config));
}

/** A new value, such as `ip=dhcp`, counts as a deliberate change. */
function findLostArguments(running: RunningImage, { args, bypassesProxy }: NextBoot): string[] {
  const present = running.cmdline.length > 0 ? running.cmdline : schematicParts(running.text).args;
  const replaced = args.filter((arg) => !present.includes(arg)).map(argumentName);
  return networkArgumentsOf(running).filter((arg) =>
    !args.includes(arg) && !replaced.includes(argumentName(arg)) &&
    !(bypassesProxy && isProxyArgument(arg))
  );
}

/** The risks of the arguments and the embedded configuration that a new image lacks. */
export function findArgumentRisks(running: RunningImage, next: NextBoot): Risk[] {
  const lost = findLostArguments(running, next);
  const losesConfig = !next.hasEmbeddedConfig && !next.args.some(isInlineConfig) &&
    hasEarlyConfig(running);
  return [
    ...lost.length > 0 ? [argumentsRisk(lost, next)] : [],
    ...losesConfig ? [configRisk(next)] : [],
    ...findJoinUrlRisks(running, next),
  ];
}

function argumentsRisk(lost: readonly string[], { version, args, isSealed }: NextBoot): Risk {
  // The names of the links matter before STATE is unlocked only if an argument uses one.
  const isNeeded = lost.some((arg) => !arg.startsWith("net.ifnames=")) ||
    args.some(isStaticNetwork);
  const isCertain = isNeeded && isSealed();
  // Addresses differ by machine, and one acknowledgement covers all. A proxy URL can have a password.
  const shown = (arg: string) =>
    isProxyArgument(arg) || !isCertain && isStaticNetwork(arg) ? argumentName(arg) : arg;
  const names = [...new Set(lost.map(shown))].sort().join(", ");
  return {
    reason: RiskReason.ImageLosesArguments(
      `the new image would lack the kernel argument ${names}, without which the machine ` +
        (isCertain
          ? "cannot reach the KMS and unlock its disks"
          : "may not reach the server after a reboot or a reset"),
    ),
    advice: "add the argument to the machine's KernelArgs",
    isCertain,
    change: `${version} without ${names}`,
  };
}

function configRisk({ version }: NextBoot): Risk {
  return {
    reason: RiskReason.ImageLosesArguments(
      "the new image would lack the embedded or inline configuration with which the machine " +
        "booted, such as a CA; without it, the machine may not reach the server until it is configured",
    ),
    advice: "put the CA into the site settings, or embed the configuration in a schematic",
    isCertain: false,
    change: `${version} without its early configuration`,
  };
}

function findJoinUrlRisks(running: RunningImage, next: NextBoot): Risk[] {
  const [present, url] = [running.cmdline, next.args].map(joinUrlOf);
  if (url === undefined) {
    if (present === undefined || next.assumesJoinUrl || !next.isSealed()) return [];
    return [{
      reason: RiskReason.ImageLosesArguments(
        "the new image would lack the kernel argument siderolink.api, without which the machine " +
          "cannot reach the KMS and unlock its disks",
      ),
      advice: "check that the image factory is reachable, and set the machine's KernelArgs",
      isCertain: true,
      change: `${next.version} without siderolink.api`,
    }];
  }
  if (next.needsPlaintextJoin && url.startsWith("https:") && next.isSealed()) {
    return [{
      reason: RiskReason.JoinUrlNotServed(
        `the new image has the join URL ${url}, whose certificate Talos does not trust while its ` +
          "disks are locked, so the machine cannot reach the KMS",
      ),
      advice: 'run "batuta ctl cluster set CLUSTER --join-transport plaintext"',
      isCertain: true,
      change: `${next.version} with ${url}`,
    }];
  }
  if (next.servedUrls.length === 0 || next.servedUrls.includes(url)) return [];
  // The URL that the machine has may be another name of the server.
  const isCertain = url !== present;
  if (!isCertain && !next.isSealed()) return [];
  return [{
    reason: RiskReason.JoinUrlNotServed(
      `the new image has the join URL ${url}, which the server does not serve; the machine ` +
        "needs that URL after a reset, and at every boot if the server unlocks its disks",
    ),
    advice:
      'add the URL to formerMachineApiUrls, and run "batuta ctl address update-images CLUSTER"',
    isCertain,
    change: `${next.version} with ${url}`,
  }];
}

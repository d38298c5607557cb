// SPDX-License-Identifier: AGPL-3.0-or-later

/** Classifies the kernel arguments with which a machine reaches the server. @module */

import { isReservedKernelArgument } from "./upgrade_rules.ts";

/**
 * Bytes of all extra kernel arguments, with the join URL and the join CA. The kernel's limit is
 * 2,048, of which Talos, an overlay and the bootloader need the rest.
 *
 * @limit Machines
 */
export const MAX_COMMAND_LINE = 1_700;

/** Why the arguments are too long; `undefined` if they fit. Bootloaders drop the last ones silently. */
export function describeExcessLength(args: readonly string[]): string | undefined {
  const { length } = new TextEncoder().encode(args.join(" "));
  if (length <= MAX_COMMAND_LINE) return undefined;
  return `the kernel arguments would have ${length} bytes with those for joining the server, ` +
    `and the kernel command line has room for ${MAX_COMMAND_LINE}`;
}

/** The name of an argument. That of `talos.environment` includes the variable. */
export function argumentName(arg: string): string {
  return /^(?:talos\.environment=)?[^=]*/.exec(arg)?.[0] ?? "";
}

/** A static address, a bond or a VLAN. An `ip=` without a client address leaves DHCP on. */
export function isStaticNetwork(arg: string): boolean {
  return /^(?:ip=(?:\d+\.|\[)|bond=|vlan=)/.test(arg);
}

/** Whether an argument selects a proxy. Before STATE is unlocked, no configuration can. */
export function isProxyArgument(arg: string): boolean {
  return /^talos\.environment=(?:https?|no)_proxy=/i.test(arg);
}

/** Whether an argument contains a compressed configuration. */
export function isInlineConfig(arg: string): boolean {
  return /^talos\.config\.(?:inline|early)=/.test(arg);
}

/** The arguments of an image that stay when KernelArgs replace the others. */
export function keptArguments(present: readonly string[], requested: readonly string[]): string[] {
  const replaced = requested.map(argumentName);
  return present.filter((arg) =>
    isReservedKernelArgument(arg) ||
    (isProxyArgument(arg) || arg.startsWith("net.ifnames=")) &&
      !replaced.includes(argumentName(arg))
  );
}

/** The join URL among the arguments, without its parameters. */
export function joinUrlOf(args: readonly string[]): string | undefined {
  const prefix = "siderolink.api=";
  const url = args.find((arg) => arg.startsWith(prefix))?.slice(prefix.length);
  return url && plainJoinUrl(url);
}

/** A join URL without its token, in the form in which the server prints its own. */
export function plainJoinUrl(text: string): string {
  const url = URL.parse(text.includes("://") ? text : `grpc://${text}`);
  if (url === null) return "";
  return `${url.protocol}//${url.hostname.toLowerCase()}:${url.port || 443}`;
}

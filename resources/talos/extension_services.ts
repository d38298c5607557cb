// SPDX-License-Identifier: AGPL-3.0-or-later

/** The official extensions whose service does not start without an ExtensionServiceConfig. @module */

/** By extension, the name of its service and of that document. */
const SERVICES: ReadonlyMap<string, string> = new Map([
  ..."bird2 cloudflared lldpd nebula netbird newt nut-client tailscale zerotier".split(" ")
    .map((name) => [name, name] as const),
  ["multipath-tools", "multipathd"],
]);

/** The service of an extension that waits for its configuration. The name may have its vendor. */
export function configuredServiceOf(extension: string): string | undefined {
  return SERVICES.get(extension.replace(/^siderolabs\//, ""));
}

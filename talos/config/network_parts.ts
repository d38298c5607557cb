// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies the configuration settings that affect a machine's network connectivity. @module */

import type { ConfigDocument } from "./documents.ts";
import { NETWORK_FIELDS } from "./schema/network.ts";
import { MAIN_KIND } from "./schema/schema.ts";

/** The document kinds that configure only the network. */
export const NETWORK_KINDS: ReadonlySet<string> = new Set([
  ...NETWORK_FIELDS.match(/^\w+(?=@)/gm) ?? [],
  "KernelModuleConfig",
  "PCIDriverRebindConfig",
  "SideroLinkConfig",
]).difference(new Set(["HostnameConfig", "TimeSyncConfig"]));

/** Sysctls that affect connectivity. The buffer and queue sizes under `net.core` do not. */
const SYSCTL = /^net[./](?!core[./])/;

function entriesOf(value: unknown): [string, unknown][] {
  return typeof value === "object" && value !== null ? Object.entries(value) : [];
}

/** Extracts the settings that affect connectivity, so that two configurations can be compared. */
export function networkPartsOf(documents: readonly ConfigDocument[]): unknown[] {
  const sysctlsOf = (value: unknown) => entriesOf(value).filter(([name]) => SYSCTL.test(name));
  return documents.flatMap(({ kind, value }): unknown[] => {
    if (kind === "SysctlConfig") return sysctlsOf(value.params);
    if (kind !== MAIN_KIND) return NETWORK_KINDS.has(kind) ? [value] : [];
    const { network, kernel, sysctls } = Object.fromEntries(entriesOf(value.machine));
    return [
      ...entriesOf(network).filter(([name]) => name !== "hostname"),
      ...entriesOf(kernel),
      ...sysctlsOf(sysctls),
    ];
  });
}

/** Warnings about when try mode cannot roll back a patch; empty unless it changes the network. */
export function listTryModeWarnings(patch: readonly ConfigDocument[], hasTrial: boolean): string[] {
  if (networkPartsOf(patch).length === 0) return [];
  if (!hasTrial) {
    return [
      "the configuration changes the network while try mode is off: a machine that loses its connection is not rolled back",
    ];
  }
  return [
    "the configuration changes the network: a running machine that loses its connection rolls back, unless " +
    "this is its first configuration or the connection fails only after the next reboot",
  ];
}

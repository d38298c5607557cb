// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds changes of the name under which a machine registers its Node. @module */

import { isDeepStrictEqual } from "node:util";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { Risk } from "../risk_decision.ts";
import { type Documents, isHidden, textsOf, valueOf } from "./fields.ts";

/** The settings that decide the node name. */
export interface Naming {
  /** Absent if DHCP, the platform or Talos chooses the name. */
  readonly hostname: string | undefined;
  readonly isStable: boolean;
  readonly hasDomain: boolean;
}

/** Reads the naming settings of a configuration. */
export function namingOf(documents: Documents): Naming {
  const [hostname] = textsOf(
    valueOf(documents, "HostnameConfig", "hostname"),
  );
  return {
    hostname,
    isStable: valueOf(documents, "HostnameConfig", "auto") === "stable",
    hasDomain: valueOf(documents, "KubeNodeConfig", "registerWithFQDN") === true,
  };
}

/** The node name that Talos derives from a configured host name, unless that is absent or secret. */
export function nodeNameOf({ hostname, hasDomain }: Naming): string | undefined {
  if (!hostname || isHidden(hostname)) return undefined;
  return (hasDomain ? hostname : hostname.replace(/\..*/, "")).toLowerCase().replaceAll("_", "-")
    .replace(/[^a-z0-9.-]/g, "").replace(/^[.-]+|[.-]+$/g, "");
}

/** Reports that a registered Node gets, or may get, another name. */
export function findRenameRisks(
  wanted: Naming,
  applied: Naming,
  { name, domain }: { readonly name: string; readonly domain: string },
): Risk[] {
  const next = nodeNameOf(wanted);
  if (isDeepStrictEqual(wanted, applied) || next === name) return [];
  const isRenamed = wanted.hostname !== applied.hostname ||
    wanted.hasDomain !== applied.hasDomain && domain !== "" ||
    // Talos generates a name only for a machine that gets none from DHCP or its platform.
    wanted.isStable !== applied.isStable && !wanted.hostname && name.startsWith("talos-");
  if (!isRenamed) return [];
  const outcome = next === undefined ? "may get another host name" : `is renamed to "${next}"`;
  return [{
    reason: RiskReason.NodeIdentityChanged(
      `node "${name}" ${outcome}: it needs a drain and a reboot as a new Node, and local ` +
        "volumes stay bound to the old one",
    ),
    advice: "keep the host name, or move the data of local volumes first",
    isCertain: false,
    // The numbered names of one pattern are one change.
    change: JSON.stringify(["name", next?.replace(/\d+/g, "#")]),
  }];
}

/** The risk of a node name that another member has or gets. */
export function duplicateNameRisk(name: string): Risk {
  return {
    reason: RiskReason.HostnameNotUnique(
      `several machines would have the same host name "${name}", and only one can be that Node`,
    ),
    advice: "limit the patch to one machine, or use $(machine:hostname) with a host name pattern",
    isCertain: true,
    change: name,
  };
}

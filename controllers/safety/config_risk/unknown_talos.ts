// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the rules of known Talos versions from being stated as facts about a later one. @module */

import { RiskReason } from "../../../resources/reasons/risk.ts";
import { asOlderRule, isUnknownTalos } from "../../../resources/talos/minors.ts";
import type { Risk } from "../risk_decision.ts";

/** These follow from Kubernetes, from other machines or from Batuta itself. */
const INDEPENDENT_CODES: ReadonlySet<string> = new Set([
  RiskReason.AddressNotUnique.code,
  RiskReason.AddressStillListed.code,
  RiskReason.ConfigDrift.code,
  RiskReason.HostnameNotUnique.code,
  RiskReason.UnknownConfigDocument.code,
  RiskReason.UnknownFlag.code,
]);

/** On an unknown Talos, a risk still holds its change, but can always be acknowledged. */
export function risksOnTalos(risks: readonly Risk[], talosVersion: string): Risk[] {
  return risks.map((risk) => {
    if (!isUnknownTalos(talosVersion) || INDEPENDENT_CODES.has(risk.reason.code)) return risk;
    const reason = { ...risk.reason, message: asOlderRule(risk.reason.message, talosVersion) };
    return { ...risk, reason, isCertain: false, isSerious: false, isUnchecked: true };
  });
}

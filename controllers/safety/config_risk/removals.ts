// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds removed documents on which a machine's data or its next boot may depend. @module */

import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { Risk } from "../risk_decision.ts";
import type { Documents } from "./fields.ts";

const VOLUME_KIND = /^(?:User|Raw|Existing|External)VolumeConfig$/;
const EXTENSION_KIND = "ExtensionServiceConfig";

/** A document whose removal is a risk. */
export interface NeededDocument {
  readonly kind: string;
  readonly name: string;
}

/** Lists the volumes and extension configurations. */
export function neededDocumentsOf(documents: Documents): NeededDocument[] {
  return documents.filter(({ kind }) => kind === EXTENSION_KIND || VOLUME_KIND.test(kind))
    .map(({ kind, name = "" }) => ({ kind, name }));
}

/** Reports each document that a running machine loses. */
export function findRemovalRisks(
  wanted: readonly NeededDocument[],
  applied: readonly NeededDocument[],
): Risk[] {
  return applied.flatMap(({ kind, name }) => {
    if (wanted.some((each) => each.kind === kind && each.name === name)) return [];
    const risk = { isCertain: false, change: `${kind}/${name}` };
    if (kind === EXTENSION_KIND) {
      return {
        ...risk,
        reason: RiskReason.ExtensionConfigRemoved(
          `the extension service "${name}" loses its ${kind}: if it needs one, it stops, and ` +
            "the next boot does not finish",
        ),
        advice: "keep the document, or remove the extension first",
      };
    }
    return {
      ...risk,
      reason: RiskReason.VolumeRemoved(
        `the ${kind} "${name}" is removed or renamed: Talos closes the volume, and pods lose its data, which stays on the disk`,
      ),
      advice: "keep the document and its name, or move the data first",
    };
  });
}

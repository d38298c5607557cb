// SPDX-License-Identifier: AGPL-3.0-or-later

/** The risk of a document that the server cannot check, because its kind is newer. @module */

import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { ConfigDocument } from "../../../talos/config/documents.ts";
import { findNearestKind } from "../../../talos/config/schema/mistakes.ts";
import { SCHEMA_VERSION } from "../../../talos/config/schema/schema.ts";
import { isUnknownKind } from "../../../talos/config/schema/unknown_document.ts";
import type { Risk } from "../risk_decision.ts";

/** The redacted content of each such document, by `KIND` or `KIND/NAME`. */
export type UnknownDocuments = ReadonlyMap<string, string>;

/** Selects them from a redacted configuration, whose masks differ if the values do. */
export function unknownDocumentsOf(documents: readonly ConfigDocument[]): UnknownDocuments {
  return new Map(
    documents.filter(({ kind }) => isUnknownKind(kind)).map(({ kind, name, value }) => [
      name === undefined ? kind : `${kind}/${name}`,
      JSON.stringify(Object.entries(value).sort()),
    ]),
  );
}

/** Each new or changed document is a risk, and a removed one is none. */
export function findUnknownDocumentRisks(
  wanted: UnknownDocuments,
  applied: UnknownDocuments | undefined,
  isNewMachine: boolean,
): Risk[] {
  return [...wanted].filter(([id, content]) => applied?.get(id) !== content).map(
    ([id, content]) => {
      const nearest = findNearestKind(id.replace(/\/.*/s, ""));
      return {
        reason: RiskReason.UnknownConfigDocument(
          `this Batuta knows the configuration of Talos ${SCHEMA_VERSION}, so it cannot check ${id}` +
            (nearest === undefined ? "" : ` (did you mean ${nearest}?)`),
        ),
        advice: "upgrade Batuta",
        isCertain: false,
        isStrict: true,
        needsAdmin: true,
        // The preview of a new cluster has other secrets, and thus other masks.
        change: isNewMachine ? id : `${id} ${content}`,
      };
    },
  );
}

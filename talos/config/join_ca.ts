// SPDX-License-Identifier: AGPL-3.0-or-later

/** The document with which a machine trusts the server's built-in join CA. @module */

import { joinDocuments, writeYaml } from "../../lib/lang/yaml/write.ts";
import { parseDocuments } from "./documents.ts";

/** The first Talos minor version that can trust a CA before it has a complete configuration. */
export const FIRST_TRUSTED_ROOTS = 8;

const NAME = "batuta-join";

/** How to serve machines that cannot trust the CA. Another scheme on the same port cuts off the others. */
export const WITHOUT_JOIN_CA = "give the join port a public certificate with acme or " +
  'siderolink.tls, or use a plain-text "grpc://" machineApiAdvertisedUrl (once machines have ' +
  "joined: on a new port, with the present URL in formerMachineApiUrls)";

/** Why a Talos before {@linkcode FIRST_TRUSTED_ROOTS} cannot join, and what to do. */
export const TOO_OLD_FOR_CA =
  `Talos before 1.8 cannot trust the server's built-in join CA; use a newer Talos, ${WITHOUT_JOIN_CA}`;

/** Whether a document is the one with the join CA. */
export function isJoinCaDocument(
  { kind, name }: { readonly kind: string; readonly name: string | undefined },
): boolean {
  return kind === "TrustedRootsConfig" && name === NAME;
}

/** The join CA in a configuration; empty if it has none. */
export function joinCaIn(config: string): string {
  if (!config.includes(NAME)) return "";
  return String(parseDocuments(config).find(isJoinCaDocument)?.value.certificates ?? "");
}

/** Adds or replaces the join CA, or removes it if `ca` is empty. Other documents keep their text. */
export function withJoinCa(config: string, ca: string): string {
  if (joinCaIn(config) === ca) return config;
  const others = config.split(/^---[ \t]*\r?\n/m).flatMap((text) => {
    const documents = parseDocuments(text);
    if (documents.length > 0 && !documents.every(isJoinCaDocument)) {
      return text.replace(/\n?$/, "\n");
    }
    return [];
  });
  const own = { apiVersion: "v1alpha1", kind: "TrustedRootsConfig", name: NAME, certificates: ca };
  return joinDocuments([...others, ...ca === "" ? [] : [writeYaml(own)]]);
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Turns the encrypted values of SOPS files into write-only secrets. The text that a template stores
 * has only references, so no diff, plan, history or export can show a value.
 *
 * The name of a secret follows from the value's place. A new value is then a rotation, and a file
 * that was only encrypted again changes nothing.
 *
 * @module
 */

import { sha256 } from "@noble/hashes/sha2.js";
import { CodedError } from "../../lib/base/errors.ts";
import { fieldOf, textOf } from "../../lib/lang/sops/detect.ts";
import { binaryContentOf, type SopsFile, writeSops } from "../../lib/lang/sops/file.ts";
import type { ScalarNode, YamlNode } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { resolveScalar } from "../../lib/lang/yaml/resolve.ts";
import { SOPS_SECRET_PREFIX } from "../config/config_secret.ts";

/** A text with references, and the values of its secrets by name. */
export interface Sealed {
  readonly text: string;
  readonly secrets: ReadonlyMap<string, string>;
}

/** What a file contains. */
export type SopsUse = "patch" | "manifest" | "values";

/** How to keep a value out of the encryption. */
export const LEAVE_UNENCRYPTED = "encrypt only the secrets, with the SOPS option encrypted_regex";

/** Whether a field says what a document is. The server needs these, and they are not kept secret. */
function isIdentifier(use: SopsUse, path: readonly string[], document: YamlNode): boolean {
  const field = path.join(".");
  if (use === "patch") return /^(?:apiVersion|kind|name|version|.*\$patch)$/.test(field);
  return use === "manifest" && (
    /^(?:items\.\d+\.)?(?:apiVersion|kind|metadata\.name(?:space)?)$/.test(field) ||
    field === "type" && textOf(document, "kind") === "Secret"
  );
}

/** Identifies each document by more than its position, so that reordering changes no secret. */
function identitiesOf(documents: readonly YamlNode[]): Map<YamlNode, string> {
  const groups = Map.groupBy(documents, (document) => {
    const metadata = fieldOf(document, "metadata");
    return [
      textOf(document, "kind"),
      textOf(document, "name"),
      textOf(metadata, "namespace"),
      textOf(metadata, "name"),
    ].join("/");
  });
  return new Map(
    [...groups].flatMap(([name, same]) => same.map((each, index) => [each, `${name}/${index}`])),
  );
}

/**
 * Replaces the encrypted strings of a file by references.
 *
 * @param origin Tells the file from the others of its cluster.
 * @throws CodedError `invalidArgument` for a value that cannot be a secret.
 */
export function sealValues(file: SopsFile, origin: string, use: SopsUse): Sealed {
  if (binaryContentOf(file) !== undefined) {
    throw new CodedError(
      "invalidArgument",
      'SOPS has encrypted the file as a whole; encrypt it with "--input-type yaml --output-type yaml"',
    );
  }
  const [secrets, identities] = [new Map<string, string>(), identitiesOf(file.documents)];
  const text = writeSops(file, (value, path, document) => {
    const { type } = resolveScalar(value);
    if (type === "bool" || isIdentifier(use, path, document)) return undefined;
    if (type !== "str") {
      throw new CodedError(
        "invalidArgument",
        `line ${
          file.lineOf(value)
        } of the SOPS file has an encrypted number, and a secret must be a string; put it in quotes, or ${LEAVE_UNENCRYPTED}`,
      );
    }
    const place = new TextEncoder().encode(
      JSON.stringify([origin, identities.get(document), path]),
    );
    const key = path.findLast((step) => !/^\d+$/.test(step))?.replace(/[^\w-]+/g, "-").slice(0, 40);
    const name = `${SOPS_SECRET_PREFIX}${key}.${sha256(place).toHex().slice(0, 12)}`;
    secrets.set(name, value.text);
    return `$(secret:${name})`;
  });
  return { text, secrets };
}

/**
 * Replaces every string of a chart's output that depends on an encrypted value, also through
 * `b64enc` or a checksum.
 *
 * @param real The output with the decrypted values.
 * @param blank The output with references in their place.
 */
export function sealChart(real: string, blank: string, origin: string): Sealed {
  const encrypted = new Set<ScalarNode>();
  const refuse = (): never => {
    throw new CodedError(
      "invalidArgument",
      `the chart uses a value of the SOPS file as a name, a key, a number or a condition, which cannot stay secret; ${LEAVE_UNENCRYPTED}`,
    );
  };
  const compare = (
    a: YamlNode,
    b: YamlNode | undefined,
    path: readonly string[],
    document: YamlNode,
  ): void => {
    if (a.kind === "map" && b?.kind === "map" && a.entries.length === b.entries.length) {
      const others = new Map(b.entries.map(({ key, value }) => [key, value]));
      for (const { key, value } of a.entries) {
        compare(value, others.get(key), [...path, key], document);
      }
    } else if (a.kind === "seq" && b?.kind === "seq" && a.items.length === b.items.length) {
      a.items.forEach((item, index) =>
        compare(item, b.items[index], [...path, String(index)], document)
      );
    } else if (a.kind !== "scalar" || b?.kind !== "scalar") refuse();
    else if (a.text !== b.text && a.text !== "") {
      if (resolveScalar(a).type !== "str" || isIdentifier("manifest", path, document)) refuse();
      encrypted.add(a);
    }
  };
  const [documents = [], others = []] = [real, blank].map((text) =>
    parseYaml(text).roots.map(({ node }) => node).filter(({ kind }) => kind === "map")
  );
  if (documents.length !== others.length) refuse();
  documents.forEach((document, index) => compare(document, others[index], [], document));
  return sealValues({ documents, encrypted, lineOf: () => 0 }, origin, "manifest");
}

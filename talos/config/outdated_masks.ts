// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A release that did not know a document or a field stored a mask for its value
 * (`redact_unknown.ts`). Once the field tables have it, the mask is no valid value.
 *
 * @module
 */

import { codeOf } from "../../lib/base/errors.ts";
import { copyDocuments } from "../../lib/lang/yaml/copy.ts";
import { joinDocuments, writeYaml, type YamlValue } from "../../lib/lang/yaml/write.ts";
import { encodeConfig, loadConfig } from "./config_load.ts";
import { parseConfigText } from "./config_text.ts";
import { mask } from "./redact_unknown.ts";
import { type ConfigType, documentType, MAIN_KIND } from "./schema/schema.ts";
import { pick, pickText } from "./validate/checks.ts";

const MASK = /\*{6} [0-9a-f]{16}/;

/** The configuration that the server has generated for the machine. */
export interface MaskSource {
  readonly config: string;
  readonly redacted: string;
  /** The stored text was made from this configuration. Otherwise the hash of each mask decides. */
  readonly isSame: boolean;
}

/** Whether a redacted configuration may have an outdated mask. It does not parse the text. */
export function hasMasks(stored: string): boolean {
  return MASK.test(stored);
}

/**
 * Replaces the masks of known fields with their redacted values. A field whose value `source` does
 * not have is left out, so that it counts as changed. Without such masks, returns `stored` itself.
 */
export function withoutOutdatedMasks(stored: string, source: MaskSource): string {
  if (!hasMasks(stored)) return stored;
  const [plain, redacted] = [documentsById(source.config), documentsById(source.redacted)];
  const token = pickText(plain.get(idOf(new Map())), "machine.token");
  let isChanged = false;
  const restore = (type: ConfigType, old: unknown, full: unknown, shown: unknown): unknown => {
    if (type.form === "list" && Array.isArray(old)) {
      return old.map((item, at) => restore(type.item, item, childOf(full, at), childOf(shown, at)));
    }
    if (!(old instanceof Map) || type.form !== "struct" && type.form !== "map") return old;
    return new Map([...old].flatMap(([name, value]): [string, unknown][] => {
      const inner = type.form === "map" ? type.value : type.struct.fields.get(name)?.type;
      if (inner === undefined) return [[name, value]];
      const [real, visible] = [childOf(full, name), childOf(shown, name)];
      if (type.form === "map" || typeof value !== "string" || MASK.exec(value)?.[0] !== value) {
        return [[name, restore(inner, value, real, visible)]];
      }
      isChanged = true;
      const isKnown = source.isSame || mask(name, real, token) === value;
      return isKnown && visible !== undefined ? [[name, visible]] : [];
    }));
  };
  const documents = [...documentsById(stored)].map(([id, old]) => {
    const struct = documentType(pickText(old, "kind") || MAIN_KIND);
    if (struct === undefined) return old;
    const type = { form: "struct", struct, isPointer: false } as const;
    return restore(type, old, plain.get(id), redacted.get(id)) as YamlValue;
  });
  return isChanged ? inTalosOrder(joinDocuments(documents.map((each) => writeYaml(each)))) : stored;
}

function idOf(document: unknown): string {
  return `${pickText(document, "kind")}/${writeYaml(pick(document, "name") as YamlValue ?? "")}`;
}

function documentsById(text: string): Map<string, YamlValue> {
  const documents = copyDocuments(parseConfigText(text)).filter((each) => each instanceof Map);
  return new Map(documents.map((document) => [idOf(document), document]));
}

function childOf(parent: unknown, key: string | number): unknown {
  if (parent instanceof Map) return parent.get(key);
  return Array.isArray(parent) && typeof key === "number" ? parent[key] : undefined;
}

/** Unknown fields were printed last. */
function inTalosOrder(text: string): string {
  try {
    return encodeConfig(loadConfig(text));
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return text;
  }
}

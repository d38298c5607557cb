// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes messages and resources as JSON, in the form that `decode.ts` reads. Fields with default
 * values are written too, and compressed fields are decompressed.
 *
 * @module
 */

import {
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonObject,
  type JsonValue,
  type Message,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { codeOf } from "../../lib/base/errors.ts";
import { type Instant, instantMs } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { ResourceSchema } from "../../proto/gen/cosi/resource_pb.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { COMPRESSED, type Decompress } from "../../resources/yaml_spec.ts";
import { contentOf, isWellKnown } from "./bytes_fields.ts";
import { isObject, mapItems } from "./decode.ts";
import { findType } from "./types_by_name.ts";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The plain and the compressed field of a message that has such a pair. */
export function compressedPairOf({ typeName }: DescMessage): readonly [string, string] | undefined {
  return typeName === "specs.ClusterMachineConfigPatchesSpec"
    ? ["patches", "compressedPatches"]
    : COMPRESSED[typeName];
}

/** Converts messages and resources to JSON. */
export class JsonEncoder {
  readonly #decompress: Decompress;

  /** @param decompress Returns `undefined` or throws `invalidArgument` for unreadable content. */
  constructor(decompress: Decompress) {
    this.#decompress = decompress;
  }

  /** Writes a message. */
  message(desc: DescMessage, message: Message): JsonValue {
    return this.#fromStandard(desc, toJson(desc, message, { alwaysEmitImplicit: true }));
  }

  /** Writes a resource. A spec that no schema describes stays encoded, in `protoSpec`. */
  resource({ metadata, protoSpec, yamlSpec }: RawResource): JsonObject {
    const { namespace, type, id, version, owner, phase, labels, annotations } = metadata;
    const declared = findType(type);
    const spec = declared?.type === type ? this.#spec(declared.schema, protoSpec) : undefined;
    const hasOwnYaml = spec === undefined || namespace === TALOS_CACHE_NAMESPACE;
    return {
      metadata: {
        ...{ namespace, type, id, version, owner, phase },
        ...timeOf("created", metadata.created),
        ...timeOf("updated", metadata.updated),
        ...{ finalizers: [...metadata.finalizers], labels, annotations },
      },
      ...spec === undefined ? { protoSpec: protoSpec.toBase64() } : { spec },
      ...hasOwnYaml && yamlSpec !== "" && { yamlSpec },
    };
  }

  #spec(schema: DescMessage, bytes: Uint8Array): JsonValue | undefined {
    try {
      return this.message(schema, fromBinary(schema, bytes));
    } catch {
      // For example, a timestamp out of range. One such resource must not fail a whole list.
      return undefined;
    }
  }

  #fromStandard(desc: DescMessage, json: JsonValue): JsonValue {
    if (isWellKnown(desc) || !isObject(json)) return json;
    if (desc === ResourceSchema) {
      return this.resource(RawResource.fromWire(toBinary(desc, fromJson(desc, json))));
    }
    for (const field of desc.fields) {
      const [{ message, jsonName }, content] = [field, contentOf(field)];
      const value = json[jsonName];
      if (value === undefined || !message && !content) continue;
      if (value === "" && content === ResourceSchema) delete json[jsonName];
      else {
        json[jsonName] = mapItems(field, value, (item) => {
          if (message !== undefined) return this.#fromStandard(message, item);
          const bytes = Uint8Array.fromBase64(String(item));
          if (typeof content !== "object") return decoder.decode(bytes);
          if (content === ResourceSchema) return this.resource(RawResource.fromWire(bytes));
          return this.message(content, fromBinary(content, bytes));
        });
      }
    }
    return this.#decompressed(desc, json);
  }

  /** Unreadable content stays compressed, so that a client that writes it back does not erase it. */
  #decompressed(desc: DescMessage, json: JsonObject): JsonObject {
    const [plain, compressed] = compressedPairOf(desc) ?? [];
    if (plain === undefined || compressed === undefined) return json;
    const { [compressed]: value = "", ...rest } = json;
    const texts = [value].flat().filter((item) => item !== "").map((item) => this.#textOf(item));
    if (texts.length === 0) return rest;
    if (!texts.every((text) => text !== undefined)) return json;
    return { ...rest, [plain]: Array.isArray(value) ? texts : texts.join("") };
  }

  #textOf(base64: JsonValue): string | undefined {
    try {
      const bytes = this.#decompress(Uint8Array.fromBase64(String(base64)));
      return bytes && decoder.decode(bytes);
    } catch (error) {
      if (codeOf(error) === "invalidArgument") return undefined;
      throw error;
    }
  }
}

function timeOf(name: string, instant: Instant | undefined): JsonObject {
  const date = new Date(instantMs(instant));
  const year = date.getUTCFullYear();
  return instant !== undefined && year >= 1 && year <= 9999 ? { [name]: date.toISOString() } : {};
}

// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compiles a service's `state_schema` (JSON Schema) and validates stored states against it.
 *
 * @module
 */

import { Ajv } from "ajv";
import { isMap, type ValueMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { findPattern } from "../expression/pattern.ts";
import { Findings } from "../finding.ts";
import { FORMATS } from "../input/formats.ts";
import { memoize } from "../memoize.ts";
import { toJson } from "../value.ts";

/** Limits the size of a schema, because Ajv compiles it to a function. */
const MAX_LENGTH = 256 << 10;

/** Compiles a pattern with RE2 for Ajv, which uses `toString()` as the cache key. */
function regExp(source: string): { test(text: string): boolean; toString(): string } {
  const pattern = findPattern(source);
  if (pattern === undefined) throw new Error(`pattern ${source} is not valid RE2 syntax`);
  return { test: (text) => pattern.matcher(text).find(), toString: () => source };
}

function createAjv(): Ajv {
  return new Ajv({
    strict: false,
    allErrors: true,
    logger: false,
    validateSchema: false,
    ownProperties: true,
    inlineRefs: false,
    // JSON Schema defines these formats differently: hostnames with dots, and ISO 8601 durations.
    formats: Object.fromEntries(
      [...FORMATS].filter(([name]) => name !== "hostname" && name !== "duration").map((
        [name, { test }],
      ) => [name, test]),
    ),
    code: { optimize: false, regExp: Object.assign(regExp, { code: "regExp" }) },
  });
}

let judge: Ajv | undefined;

const compile = memoize(200, (text) => {
  try {
    if (text.length > MAX_LENGTH) throw new Error(`it may have at most ${MAX_LENGTH >> 10} KiB`);
    const schema = { ...JSON.parse(text), $async: false };
    judge ??= createAjv();
    // Each schema gets its own Ajv instance, because an instance retains every schema and `$id`.
    if (judge.validateSchema(schema)) return createAjv().compile(schema);
    const [first] = judge.errors ?? [];
    return {
      path: first?.instancePath ?? "",
      reason: `${first?.instancePath} ${first?.message} ${first?.params["allowedValues"] ?? ""}`
        .trim(),
    };
  } catch (error) {
    return { path: "", reason: (error as Error).message };
  }
});

/** Throws a `SourceError` if a state violates the schema. `pending` fields are not checked. */
export type CheckState = (state: ValueMap, pending?: ReadonlySet<string>) => void;

/** Validates a `state_schema` and returns a function that validates states against it. */
export function readStateSchema(node: Node | undefined, findings: Findings): CheckState {
  if (node === undefined || !isMap(node.value)) return () => {};
  if (node.get("type")?.value !== "object") {
    findings.error(
      node.place,
      "state_schema_root_not_object",
      'A state is a map: write "type: object"',
    );
  }
  const validate = compile(JSON.stringify(toJson(node.value)));
  if (typeof validate !== "function") {
    findings.error(
      below(node, validate.path).place,
      "state_schema_invalid",
      `state_schema is not a valid JSON Schema (draft 7): ${validate.reason}`,
    );
    return () => {};
  }
  return (state, pending) => {
    const own = new Findings();
    try {
      validate(toJson(state));
      for (const { schemaPath, instancePath, message, params } of validate.errors ?? []) {
        const field = instancePath.split("/")[1] ?? "";
        if (pending?.size && (pending.has(field) || !schemaPath.startsWith("#/properties/"))) {
          continue;
        }
        const said = `state${instancePath.replaceAll("/", ".")} ${message} ${
          params["additionalProperty"] ?? ""
        }`;
        own.error(below(node, schemaPath).place, "state_invalid", said.trim());
      }
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      own.error(node.place, "state_schema_invalid", 'A "$ref" refers to itself in an endless loop');
    }
    own.throwErrors();
  };
}

function below(root: Node, pointer: string): Node {
  return pointer.split("/").slice(1).reduce(
    (node, key) => node.entries.get(key) ?? node.items[Number(key)] ?? node,
    root,
  );
}
